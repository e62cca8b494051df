//! Visits the selected files of a directory.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

use creel_storage::files::{Step, TreeEntry, TreeWalk};
use rustix::fs::{FileType, Stat};

use crate::error::{FilesError, Result};
use crate::patterns::{Matched, Patterns};
use crate::selection::{Filter, Selected};

/// A file in the selected directory.
pub(crate) struct Entry<'a> {
    pub directory: &'a Arc<OwnedFd>,
    pub name: &'a OsStr,
    /// Relative to the selected directory.
    pub path: &'a Path,
    pub stat: &'a Stat,
}

/// Is called for the selected files, sorted by name. Directories are visited before and after their entries.
pub(crate) trait Visitor {
    /// Anything but a directory; links are not followed.
    fn file(&mut self, entry: &Entry<'_>) -> Result<()>;
    /// `is_selected` is false for a directory in which only some files match the patterns.
    fn enter(&mut self, entry: &Entry<'_>, is_selected: bool) -> Result<()>;
    fn leave(&mut self, entry: &Entry<'_>, is_selected: bool) -> Result<()>;
}

/// Visits everything in a selected directory, but not the directory itself.
pub(crate) fn walk(selected: &Selected, visitor: &mut dyn Visitor) -> Result<()> {
    let filter = &selected.filter;
    let top = |patterns: Option<&Patterns>| patterns.map(Patterns::top);
    let state = State {
        include: top(filter.include.as_ref()),
        exclude: top(filter.exclude.as_deref()),
    };
    let level = Level { state, found: None };
    let tree = TreeWalk::new(selected.location.open_directory()?, Path::new(""), level)
        .map_err(|e| FilesError::path("read", &selected.path, e))?;
    let mut walk = FilteredWalk {
        top: &selected.path,
        filter,
        visitor,
        tree,
    };
    while let Some(step) = walk.tree.step() {
        match step {
            Step::Entry(entry) => walk.entry(entry)?,
            Step::Leave(Level {
                found: Some(found), ..
            }) if found.is_entered => {
                walk.visitor
                    .leave(&Entry::of(&found.entry, &found.stat), found.is_selected)?;
            }
            Step::Leave(_) => {}
        }
    }
    Ok(())
}

impl<'a> Entry<'a> {
    fn of(entry: &'a TreeEntry, stat: &'a Stat) -> Self {
        Self {
            directory: &entry.directory,
            name: &entry.name,
            path: &entry.path,
            stat,
        }
    }
}

struct FilteredWalk<'a> {
    /// For messages.
    top: &'a Path,
    filter: &'a Filter,
    visitor: &'a mut dyn Visitor,
    tree: TreeWalk<Level>,
}

struct Level {
    state: State,
    /// Where the directory is; None for the top one.
    found: Option<Found>,
}

/// A directory in another one. If it is not selected, it is entered when something in it is.
struct Found {
    entry: TreeEntry,
    stat: Stat,
    is_selected: bool,
    is_entered: bool,
}

/// How the patterns match a directory.
struct State {
    include: Option<Matched>,
    exclude: Option<Matched>,
}

struct Decision {
    is_selected: bool,
    /// For a directory: whether anything in it may be selected.
    is_open: bool,
    state: State,
}

impl Filter {
    fn decide(&self, path: &Path, directory: &State) -> Decision {
        let mut decision = Decision {
            is_selected: true,
            is_open: true,
            state: State {
                include: None,
                exclude: None,
            },
        };
        if self.include.is_none() && self.exclude.is_none() {
            return decision;
        }
        let path = path.to_string_lossy();
        if let (Some(include), Some(matched)) = (&self.include, &directory.include) {
            let (matches, matched) = include.matches(&path, matched);
            decision.is_selected = matches;
            decision.is_open = matches || include.may_match_in(&path);
            decision.state.include = Some(matched);
        }
        if let (Some(exclude), Some(matched)) = (&self.exclude, &directory.exclude) {
            let (matches, matched) = exclude.matches(&path, matched);
            if matches {
                decision.is_selected = false;
                decision.is_open &= exclude.has_exceptions();
            }
            decision.state.exclude = Some(matched);
        }
        decision
    }
}

impl FilteredWalk<'_> {
    fn failed(&self, what: &str, path: &Path, error: impl Into<std::io::Error>) -> FilesError {
        FilesError::path(what, &self.top.join(path), error)
    }

    /// Visits an entry of the current directory.
    fn entry(&mut self, entry: TreeEntry) -> Result<()> {
        let Some(level) = self.tree.state() else {
            return Ok(());
        };
        let decision = self.filter.decide(&entry.path, &level.state);
        let is_wanted = match entry.kind {
            FileType::Directory => decision.is_open,
            _ => decision.is_selected,
        };
        if !is_wanted {
            return Ok(());
        }
        let stat = entry.stat().map_err(|e| self.failed("read", &entry.path, e))?;
        if entry.kind != FileType::Directory {
            self.enter_parents()?;
            return self.visitor.file(&Entry::of(&entry, &stat));
        }
        let path = entry.path.clone();
        let child = entry
            .open_directory()
            .map_err(|e| self.failed("open", &path, e))?;
        let level = Level {
            state: decision.state,
            found: Some(Found {
                entry,
                stat,
                is_selected: decision.is_selected,
                is_entered: false,
            }),
        };
        let entered = self.tree.enter(child, &path, level);
        entered.map_err(|e| self.failed("read", &path, e))?;
        match decision.is_selected {
            true => self.enter_parents(),
            false => Ok(()),
        }
    }

    fn enter_parents(&mut self) -> Result<()> {
        for found in self.tree.states_mut().filter_map(|level| level.found.as_mut()) {
            if !found.is_entered {
                self.visitor
                    .enter(&Entry::of(&found.entry, &found.stat), found.is_selected)?;
                found.is_entered = true;
            }
        }
        Ok(())
    }
}
