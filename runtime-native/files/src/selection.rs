use std::path::{Path, PathBuf};
use std::sync::Arc;

use creel_confine::Confinement;
use creel_storage::files::{check_depth, sorted_entries};
use rustix::fs::{AtFlags, FileType, OFlags};
use rustix::io::Errno;

use crate::error::{FilesError, Result};
use crate::glob::{self, DoubleStar};
use crate::paths;
use crate::patterns::Patterns;
use crate::root::{Location, Root};

/// The sources of `COPY` or `ADD` in one directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Paths from the root, with wildcards as in Go's filepath.Match.
    pub paths: Vec<String>,
    /// Patterns as in .dockerignore, relative to each path. They also apply to the names of files that wildcards match.
    pub exclude: Vec<String>,
    /// Keeps the directories of each path, from `/./` on if it has that.
    pub parents: bool,
}

/// A file or directory of a [`Selection`].
pub struct Selected {
    /// From the root, as the selection names it. If this is a link, its target is selected.
    pub path: PathBuf,
    pub(crate) location: Location,
    pub(crate) filter: Arc<Filter>,
}

impl Selected {
    /// Whether it is a directory, of which the content is copied.
    pub fn is_directory(&self) -> bool {
        self.location.is_directory()
    }
}

/// Decides which files in a directory are selected.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    /// None: all.
    pub include: Option<Patterns>,
    pub exclude: Option<Arc<Patterns>>,
}

/// Finds the files of a selection, in the order in which they are copied. A path without wildcards must exist.
pub fn select(root: &Path, selection: &Selection) -> Result<Vec<Selected>> {
    find(&Root::open(root)?, selection)
}

pub(crate) fn find(root: &Arc<Root>, selection: &Selection) -> Result<Vec<Selected>> {
    let exclude = Some(Patterns::new(&selection.exclude)?)
        .filter(|patterns| !patterns.is_empty())
        .map(Arc::new);
    let mut found = Vec::new();
    for path in &selection.paths {
        if selection.parents {
            find_with_parents(root, path, exclude.as_ref(), &mut found)?;
            continue;
        }
        let filter = Arc::new(Filter {
            include: None,
            exclude: exclude.clone(),
        });
        let by_name = exclude.as_ref().filter(|_| glob::has_wildcards(path));
        for (path, location) in expand(root, path)? {
            let is_excluded = |patterns: &Arc<Patterns>| {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                patterns.matches(&name, &patterns.top()).0
            };
            if !location.is_directory() && by_name.is_some_and(is_excluded) {
                continue;
            }
            found.push(Selected {
                path,
                location,
                filter: Arc::clone(&filter),
            });
        }
    }
    Ok(found)
}

/// `a/./b/*.c` selects the directory `a` with the pattern `b/*.c`.
fn find_with_parents(
    root: &Arc<Root>,
    path: &str,
    exclude: Option<&Arc<Patterns>>,
    found: &mut Vec<Selected>,
) -> Result<()> {
    let (above, pattern) = path.split_once("/./").unwrap_or(("", path));
    let pattern = paths::clean(pattern);
    let filter = Arc::new(Filter {
        include: Some(Patterns::new(&[&pattern])?).filter(|patterns| !patterns.is_empty()),
        exclude: exclude.cloned(),
    });
    let must_exist = glob::is_literal(above) && glob::is_literal(&pattern);
    for (directory, location) in expand(root, above)? {
        if !location.is_directory() {
            continue;
        }
        if must_exist {
            let full = directory.join(&pattern);
            let top = location.open_directory()?;
            let flags = OFlags::PATH | OFlags::NOFOLLOW;
            let at = if pattern.is_empty() { "." } else { &pattern };
            match creel_confine::open(&top, Path::new(at), flags, Confinement::Beneath) {
                Ok(_) => {}
                Err(Errno::LOOP) => {
                    let text = "a directory in it is a symbolic link, which `--parents` does not follow";
                    let error = FilesError::not_found(&full);
                    return Err(FilesError::new(error.kind(), format!("{error}: {text}")));
                }
                Err(Errno::NOENT | Errno::NOTDIR) => return Err(FilesError::not_found(&full)),
                Err(error) => return Err(FilesError::path("open", &full, error)),
            }
        }
        found.push(Selected {
            path: directory,
            location,
            filter: Arc::clone(&filter),
        });
    }
    Ok(())
}

/// The files that match a path. Links are followed in the part before the first wildcard, and at the end.
fn expand(root: &Arc<Root>, path: &str) -> Result<Vec<(PathBuf, Location)>> {
    let clean = paths::clean(path);
    let parts: Vec<&str> = clean.split('/').filter(|part| !part.is_empty()).collect();
    let plain = parts.iter().take_while(|part| !glob::has_wildcards(part)).count();
    let before: PathBuf = parts[..plain].iter().collect();
    let location = root
        .find(&before)?
        .ok_or_else(|| FilesError::not_found(&before))?;
    let Some((last, directories)) = parts[plain..].split_last() else {
        return Ok(vec![(before, location)]);
    };
    // Each with its path in the selection.
    let mut found = vec![(before, location)];
    for part in directories {
        found = matches_in(&found, part, |kind| kind == FileType::Directory)?;
    }
    let mut found = matches_in(&found, last, |_| true)?;
    for (path, location) in &mut found {
        if FileType::from_raw_mode(location.stat.st_mode) == FileType::Symlink {
            *location = root.find(path)?.ok_or_else(|| FilesError::not_found(path))?;
        }
    }
    Ok(found)
}

/// The entries of the directories that match one part of a path, sorted.
fn matches_in(
    directories: &[(PathBuf, Location)],
    part: &str,
    is_wanted: impl Fn(FileType) -> bool,
) -> Result<Vec<(PathBuf, Location)>> {
    let part = glob::compile(part, DoubleStar::Names)?;
    let mut found = Vec::new();
    for (path, location) in directories.iter().filter(|(_, location)| location.is_directory()) {
        let failed = |e: std::io::Error| FilesError::path("read", path, e);
        check_depth(path).map_err(failed)?;
        let directory = location.open_directory()?;
        for (name, kind) in sorted_entries(&directory).map_err(failed)? {
            if !is_wanted(kind) || !part.is_match(&name.to_string_lossy()) {
                continue;
            }
            let stat = rustix::fs::statat(&directory, &name, AtFlags::SYMLINK_NOFOLLOW)
                .map_err(|e| failed(e.into()))?;
            let location = Location {
                root: Arc::clone(&location.root),
                path: location.path.join(&name),
                stat,
            };
            found.push((path.join(name), location));
        }
    }
    Ok(found)
}
