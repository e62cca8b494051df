use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use creel_confine::Confinement;
use rustix::fs::{FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

use crate::error::{FilesError, Result};
use crate::paths;

/// The kernel's limit is 40, BuildKit's 255.
const MAX_LINKS: usize = 255;

/// A directory that is the root for its files: links are followed as by a process with this root, so that none leads
/// outside.
pub(crate) struct Root {
    directory: OwnedFd,
}

/// An existing file below a root. It is opened when it is needed, because wildcards may match any number.
#[derive(Clone)]
pub(crate) struct Location {
    pub root: Arc<Root>,
    /// Relative to the root, after all links.
    pub path: PathBuf,
    pub stat: Stat,
}

impl Location {
    pub(crate) fn is_directory(&self) -> bool {
        is_directory(&self.stat)
    }

    /// Its name in [`Self::open_parent`].
    pub(crate) fn name(&self) -> &OsStr {
        self.path.file_name().unwrap_or(OsStr::new("."))
    }

    /// Opens the directory that contains it.
    pub(crate) fn open_parent(&self) -> Result<Arc<OwnedFd>> {
        let parent = self.path.parent().unwrap_or(Path::new(""));
        self.root
            .open_plain(parent, OFlags::PATH | OFlags::DIRECTORY)
            .map(Arc::new)
            .map_err(|e| FilesError::path("open", parent, e))
    }

    /// Opens the directory itself for reading.
    pub(crate) fn open_directory(&self) -> Result<OwnedFd> {
        self.root
            .open_plain(&self.path, OFlags::RDONLY | OFlags::DIRECTORY)
            .map_err(|e| FilesError::path("open", &self.path, e))
    }
}

impl Root {
    /// Opens the directory `path` as a root.
    pub(crate) fn open(path: &Path) -> Result<Arc<Self>> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(path, flags, Mode::empty())
            .map_err(|e| FilesError::io(format_args!("open {}", path.display()), e))?;
        Ok(Arc::new(Self { directory }))
    }

    pub(crate) fn directory(&self) -> &OwnedFd {
        &self.directory
    }

    /// Opens a path in which nothing is a link, except perhaps its last part, which is not followed.
    pub(crate) fn open_plain(&self, path: &Path, flags: OFlags) -> rustix::io::Result<OwnedFd> {
        let path = if path.as_os_str().is_empty() {
            Path::new(".")
        } else {
            path
        };
        creel_confine::open(
            &self.directory,
            path,
            flags | OFlags::NOFOLLOW,
            Confinement::Beneath,
        )
    }

    /// Follows all links in `path`, the last part included. The result, relative to the root, has no links; its last parts
    /// need not exist.
    pub(crate) fn resolve(&self, path: &Path) -> Result<PathBuf> {
        let failed = |e: Errno| FilesError::path("open", path, e);
        let mut resolved = PathBuf::new();
        let mut rest = Vec::new();
        push_parts(&paths::relative(path), &mut rest);
        let mut links = 0;
        while let Some(part) = rest.pop() {
            if part == ".." {
                resolved.pop();
                continue;
            }
            resolved.push(&part);
            let file = match self.open_plain(&resolved, OFlags::PATH) {
                Ok(file) => file,
                Err(Errno::NOENT | Errno::NOTDIR) => continue,
                Err(error) => return Err(failed(error)),
            };
            let stat = rustix::fs::fstat(&file).map_err(failed)?;
            if FileType::from_raw_mode(stat.st_mode) != FileType::Symlink {
                continue;
            }
            links += 1;
            if links > MAX_LINKS {
                return Err(failed(Errno::LOOP));
            }
            let target = rustix::fs::readlinkat(&file, "", Vec::new()).map_err(failed)?;
            let target = PathBuf::from(OsString::from_vec(target.into_bytes()));
            resolved.pop();
            if target.is_absolute() {
                resolved.clear();
            }
            push_parts(&target, &mut rest);
        }
        Ok(resolved)
    }

    /// The file at `path`, after all links; None if it does not exist.
    pub(crate) fn find(self: &Arc<Self>, path: &Path) -> Result<Option<Location>> {
        let resolved = self.resolve(path)?;
        match self
            .open_plain(&resolved, OFlags::PATH)
            .and_then(rustix::fs::fstat)
        {
            Ok(stat) => Ok(Some(Location {
                root: Arc::clone(self),
                path: resolved,
                stat,
            })),
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
            Err(error) => Err(FilesError::path("open", path, error)),
        }
    }
}

/// Pushes the parts of a path so that the first one is on top.
fn push_parts(path: &Path, stack: &mut Vec<OsString>) {
    let parts = path.components().filter_map(|part| match part {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        _ => None,
    });
    let begin = stack.len();
    stack.extend(parts);
    stack[begin..].reverse();
}

/// Whether a file is a directory.
pub(crate) fn is_directory(stat: &Stat) -> bool {
    FileType::from_raw_mode(stat.st_mode) == FileType::Directory
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_stay_in_the_root() {
        let base = tempfile::tempdir().unwrap();
        let top = base.path().join("root");
        std::fs::create_dir_all(top.join("a/b")).unwrap();
        for (link, target) in [
            ("abs", "/a/b"),
            ("up", "../../../../etc"),
            ("a/back", "../a"),
            ("missing", "a/new/dir"),
            ("loop", "loop"),
            ("a/file", "/file/x"),
        ] {
            symlink(target, top.join(link)).unwrap();
        }
        std::fs::write(top.join("file"), "").unwrap();
        let root = Root::open(&top).unwrap();
        for (path, expected) in [
            ("abs/c", "a/b/c"),
            ("/up/passwd", "etc/passwd"),
            ("a/back/back/b", "a/b"),
            ("missing/x", "a/new/dir/x"),
            ("abs/../x", "x"),
            ("/", ""),
            ("a/file", "file/x"),
        ] {
            assert_eq!(
                root.resolve(Path::new(path)).unwrap(),
                Path::new(expected),
                "{path}"
            );
        }
        assert!(root.resolve(Path::new("loop/x")).is_err());
        assert!(root.find(Path::new("up/passwd")).unwrap().is_none());
        assert!(root.find(Path::new("a/file")).unwrap().is_none());
        assert!(root.find(Path::new("abs")).unwrap().unwrap().is_directory());
        assert!(root.find(Path::new("..")).unwrap().unwrap().is_directory());
    }
}
