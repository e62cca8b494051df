//! Finds the differences between a container's own content and the layers below it.

use std::collections::{BTreeMap, HashSet};
use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat, Timespec, Timestamps, UTIME_OMIT};
use rustix::io::Errno;

use crate::copy;
use crate::error::{Result, StorageError};
use crate::tree::MAX_NESTING;
use crate::tree::Usage;
use crate::tree::{self, READ_DIR, entry_path};
use crate::whiteout::{is_opaque, is_whiteout};

/// An event of a walk. A directory is reported before its entries.
pub(crate) trait Visitor {
    /// The container has its own file `name` in the open directory `dir`.
    fn entry(&mut self, dir: &OwnedFd, name: &OsStr, path: &Path, stat: &Stat) -> io::Result<()>;
    /// The file at `path` in the layers below is hidden.
    fn deleted(&mut self, path: &Path) -> io::Result<()>;
    /// The directory that was reported last hides all files of the layers below.
    fn opaque(&mut self, path: &Path, stat: &Stat) -> io::Result<()>;
}

/// Reports the content of overlay's upper directory; devices 0:0 and opaque marks are reported as deletions.
pub(crate) fn upper(root: &Path, visitor: &mut dyn Visitor) -> Result<()> {
    walk(root, None, true, visitor)
}

/// Reports the entries of `content` that differ from `below`, with their parent directories, and the missing ones.
pub(crate) fn compared(content: &Path, below: Option<&Path>, visitor: &mut dyn Visitor) -> Result<()> {
    walk(content, below, false, visitor)
}

fn walk(root: &Path, below: Option<&Path>, overlay: bool, visitor: &mut dyn Visitor) -> Result<()> {
    let open = |path: &Path| rustix::fs::open(path, READ_DIR, Mode::empty());
    let run = |visitor: &mut dyn Visitor| -> io::Result<()> {
        let below = below.map(open).transpose()?;
        let mut walk = Walk {
            overlay,
            visitor,
            parents: Vec::new(),
        };
        walk.directory(&open(root)?, below.as_ref(), Path::new(""))
    };
    run(visitor).map_err(|e| StorageError::path("read", root, e))
}

struct Walk<'a> {
    overlay: bool,
    visitor: &'a mut dyn Visitor,
    /// Unchanged parent directories that have not been reported yet.
    parents: Vec<ParentDir>,
}

struct ParentDir {
    dir: OwnedFd,
    path: PathBuf,
    stat: Stat,
}

impl Walk<'_> {
    fn directory(&mut self, dir: &OwnedFd, below: Option<&OwnedFd>, path: &Path) -> io::Result<()> {
        check_depth(path)?;
        let names: BTreeMap<_, _> = tree::entries(dir)?.into_iter().collect();
        if let Some(below) = below {
            for (deleted, _) in tree::entries(below)? {
                if !names.contains_key(&deleted) {
                    self.report_parents()?;
                    self.visitor
                        .deleted(&path.join(OsStr::from_bytes(deleted.as_bytes())))?;
                }
            }
        }
        for name in names.into_keys() {
            let name = OsStr::from_bytes(name.as_bytes());
            match rustix::fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) {
                Ok(stat) => self.entry(dir, below, name, &path.join(name), &stat)?,
                // The container may be running and may have removed the file.
                Err(Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn entry(
        &mut self,
        dir: &OwnedFd,
        below: Option<&OwnedFd>,
        name: &OsStr,
        path: &Path,
        stat: &Stat,
    ) -> io::Result<()> {
        if self.overlay && is_whiteout(stat) {
            return self.visitor.deleted(path);
        }
        let lower = below.and_then(|b| rustix::fs::statat(b, name, AtFlags::SYMLINK_NOFOLLOW).ok());
        let unchanged =
            matches!((below, &lower), (Some(below), Some(lower)) if same(dir, below, name, lower, stat));
        if !unchanged {
            self.report_parents()?;
            self.visitor.entry(dir, name, path, stat)?;
        }
        if FileType::from_raw_mode(stat.st_mode) != FileType::Directory {
            return Ok(());
        }
        if self.overlay && is_opaque(&entry_path(dir, name)) {
            self.visitor.opaque(path, stat)?;
        }
        let child = tree::open_child_dir(dir, &CString::new(name.as_bytes())?)?;
        let child_below = match (below, lower) {
            (Some(below), Some(_)) => rustix::fs::openat(below, name, READ_DIR, Mode::empty()).ok(),
            _ => None,
        };
        if unchanged {
            self.parents.push(ParentDir {
                dir: dir.try_clone()?,
                path: path.to_owned(),
                stat: *stat,
            });
        }
        let parent_count = self.parents.len();
        self.directory(&child, child_below.as_ref(), path)?;
        if unchanged && self.parents.len() == parent_count {
            self.parents.pop();
        }
        Ok(())
    }

    fn report_parents(&mut self) -> io::Result<()> {
        for ParentDir { dir, path, stat } in std::mem::take(&mut self.parents) {
            let name = path.file_name().unwrap_or_default();
            self.visitor.entry(&dir, name, &path, &stat)?;
        }
        Ok(())
    }
}

/// Trees are walked recursively, so their depth is limited.
pub fn check_depth(path: &Path) -> io::Result<()> {
    if path.iter().count() > MAX_NESTING {
        let text = format!("directories are nested more than {MAX_NESTING} deep");
        return Err(io::Error::other(text));
    }
    Ok(())
}

fn same(dir: &OwnedFd, below: &OwnedFd, name: &OsStr, lower: &Stat, stat: &Stat) -> bool {
    let attributes = |dir| copy::xattrs(&entry_path(dir, name), false).ok();
    let alike = like(lower, stat)
        && lower.st_rdev == stat.st_rdev
        && (lower.st_mtime, lower.st_mtime_nsec) == (stat.st_mtime, stat.st_mtime_nsec);
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => alike && attributes(dir) == attributes(below),
        FileType::Symlink => {
            let target = |dir| rustix::fs::readlinkat(dir, name, Vec::new()).ok();
            alike && target(below) == target(dir)
        }
        _ => {
            alike
                && lower.st_size == stat.st_size
                // A hard link with another name is unchanged if both layers have both names.
                && stat.st_nlink <= lower.st_nlink
                && attributes(dir) == attributes(below)
        }
    }
}

/// Adds up the sizes of the reported files.
#[derive(Default)]
pub(crate) struct Sizes {
    usage: Usage,
    seen: HashSet<(u64, u64)>,
}

impl Sizes {
    pub(crate) fn usage(&self) -> Usage {
        self.usage
    }
}

impl Visitor for Sizes {
    fn entry(&mut self, _: &OwnedFd, _: &OsStr, _: &Path, stat: &Stat) -> io::Result<()> {
        if stat.st_nlink > 1 && !self.seen.insert((stat.st_dev, stat.st_ino)) {
            return Ok(());
        }
        self.usage.inodes += 1;
        if FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile {
            self.usage.bytes += stat.st_size as u64;
        }
        Ok(())
    }

    fn deleted(&mut self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn opaque(&mut self, _: &Path, _: &Stat) -> io::Result<()> {
        Ok(())
    }
}

/// Sets the modification times of the reported files that are after this time, in seconds since 1970, to it.
pub(crate) struct ClampTimes(pub i64);

impl Visitor for ClampTimes {
    fn entry(&mut self, dir: &OwnedFd, name: &OsStr, _: &Path, stat: &Stat) -> io::Result<()> {
        if stat.st_mtime < self.0 {
            return Ok(());
        }
        let times = Timestamps {
            last_access: Timespec {
                tv_sec: 0,
                tv_nsec: UTIME_OMIT,
            },
            last_modification: Timespec {
                tv_sec: self.0,
                tv_nsec: 0,
            },
        };
        Ok(rustix::fs::utimensat(
            dir,
            name,
            &times,
            AtFlags::SYMLINK_NOFOLLOW,
        )?)
    }

    fn deleted(&mut self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn opaque(&mut self, _: &Path, _: &Stat) -> io::Result<()> {
        Ok(())
    }
}

/// Whether two files have the same type, owner and mode.
pub(crate) fn like(first: &Stat, second: &Stat) -> bool {
    first.st_mode == second.st_mode && (first.st_uid, first.st_gid) == (second.st_uid, second.st_gid)
}

/// Opens a subdirectory without following a link.
pub(crate) fn open_child(dir: &OwnedFd, name: &OsStr, flags: OFlags) -> rustix::io::Result<OwnedFd> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(dir, name, flags, Mode::empty())
}
