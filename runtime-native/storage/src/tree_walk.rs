//! Walks a directory tree depth first, in the order of the names.
//!
//! The walk holds each directory open, so a link that replaces a parent cannot redirect it. It enters no directory by
//! itself: the caller opens one by its own rules on links, mounts and vanished files. Deleting and measuring a tree must
//! succeed at any depth, so they do not use this walk.

use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{AtFlags, FileType, Mode, Stat};

use crate::tree::{READ_DIR, entries};

/// The maximum depth of directories. A walk needs a descriptor for each level.
pub(crate) const MAX_NESTING: usize = 512;

/// Fails if a directory with this relative path is too deep to be walked.
pub fn check_depth(path: &Path) -> io::Result<()> {
    if path.iter().count() > MAX_NESTING {
        let text = format!("directories are nested more than {MAX_NESTING} deep");
        return Err(io::Error::other(text));
    }
    Ok(())
}

/// The names and types of a directory's entries, sorted by name.
pub fn sorted_entries(directory: &OwnedFd) -> io::Result<Vec<(OsString, FileType)>> {
    let mut list: Vec<_> = entries(directory)?
        .into_iter()
        .map(|(name, kind)| (OsString::from_vec(name.into_bytes()), kind))
        .collect();
    list.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(list)
}

/// A file of any type that a walk has found.
pub struct TreeEntry {
    /// The open directory that has the file.
    pub directory: Arc<OwnedFd>,
    pub name: OsString,
    /// The path with which its directory was entered, and the name.
    pub path: PathBuf,
    /// Its type when the directory was entered.
    pub kind: FileType,
}

impl TreeEntry {
    /// Reads its attributes, without following a link.
    pub fn stat(&self) -> rustix::io::Result<Stat> {
        rustix::fs::statat(&self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW)
    }

    /// Opens it as a directory, without following a link.
    pub fn open_directory(&self) -> rustix::io::Result<OwnedFd> {
        rustix::fs::openat(&self.directory, &self.name, READ_DIR, Mode::empty())
    }
}

/// What a walk reports next.
pub enum Step<S> {
    Entry(TreeEntry),
    /// The current directory has no more entries. The walk returns its state, and continues in its parent.
    Leave(S),
}

/// A walk that keeps a state `S` of the caller for each open directory.
pub struct TreeWalk<S> {
    /// The top directory is first. They are on the heap, because a thread's stack is too small for deep trees.
    levels: Vec<Level<S>>,
}

struct Level<S> {
    directory: Arc<OwnedFd>,
    path: PathBuf,
    entries: std::vec::IntoIter<(OsString, FileType)>,
    state: S,
}

impl<S> TreeWalk<S> {
    /// Starts in an open directory. The paths of all entries begin with `path`.
    pub fn new(directory: OwnedFd, path: &Path, state: S) -> io::Result<Self> {
        let mut walk = Self { levels: Vec::new() };
        walk.enter(directory, path, state)?;
        Ok(walk)
    }

    /// Lists a subdirectory, whose entries are reported next.
    pub fn enter(&mut self, directory: OwnedFd, path: &Path, state: S) -> io::Result<()> {
        check_depth(path)?;
        self.levels.push(Level {
            entries: sorted_entries(&directory)?.into_iter(),
            directory: Arc::new(directory),
            path: path.to_owned(),
            state,
        });
        Ok(())
    }

    /// The next step, or `None` after the top directory was left.
    pub fn step(&mut self) -> Option<Step<S>> {
        let level = self.levels.last_mut()?;
        let Some((name, kind)) = level.entries.next() else {
            return self.levels.pop().map(|level| Step::Leave(level.state));
        };
        Some(Step::Entry(TreeEntry {
            directory: Arc::clone(&level.directory),
            path: level.path.join(&name),
            name,
            kind,
        }))
    }

    /// The next entry, for a caller that does nothing at the end of a directory.
    pub fn next_entry(&mut self) -> Option<TreeEntry> {
        loop {
            if let Step::Entry(entry) = self.step()? {
                return Some(entry);
            }
        }
    }

    /// The entries of the current directory that have not been reported yet, sorted by name.
    pub fn remaining(&self) -> &[(OsString, FileType)] {
        self.levels.last().map_or(&[], |level| level.entries.as_slice())
    }

    /// The state of the current directory.
    pub fn state(&self) -> Option<&S> {
        self.levels.last().map(|level| &level.state)
    }

    /// The states of the open directories, from the top one to the current one.
    pub fn states_mut(&mut self) -> impl Iterator<Item = &mut S> {
        self.levels.iter_mut().map(|level| &mut level.state)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    fn steps(root: &Path) -> io::Result<Vec<String>> {
        let mut walk = TreeWalk::new(File::open(root)?.into(), Path::new(""), "top".to_owned())?;
        let mut steps = Vec::new();
        while let Some(step) = walk.step() {
            match step {
                Step::Leave(state) => steps.push(format!("leave {state}")),
                Step::Entry(entry) => {
                    let path = entry.path.display().to_string();
                    steps.push(format!("{path} in {}", walk.state().unwrap()));
                    if let Ok(child) = entry.open_directory() {
                        walk.enter(child, &entry.path, path)?;
                    }
                }
            }
        }
        Ok(steps)
    }

    #[test]
    fn entries_are_sorted_and_a_link_is_not_entered() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("b/empty")).unwrap();
        for file in ["c", "b/a", "a"] {
            fs::write(root.path().join(file), "").unwrap();
        }
        std::os::unix::fs::symlink("b", root.path().join("link")).unwrap();
        assert_eq!(
            steps(root.path()).unwrap().join(", "),
            "a in top, b in top, b/a in b, b/empty in b, leave b/empty, leave b, c in top, link in top, leave top"
        );
    }

    #[test]
    fn a_tree_beyond_the_maximum_depth_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let deepest = root.path().join("d/".repeat(MAX_NESTING));
        fs::create_dir_all(&deepest).unwrap();
        assert_eq!(steps(root.path()).unwrap().len(), 2 * MAX_NESTING + 1);
        fs::create_dir(deepest.join("d")).unwrap();
        let error = steps(root.path()).unwrap_err();
        assert_eq!(error.to_string(), "directories are nested more than 512 deep");
    }
}
