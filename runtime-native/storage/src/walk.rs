//! Finds the differences between a container's own content and the layers below it.

use std::collections::HashSet;
use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat, Timespec, Timestamps, UTIME_OMIT};
use rustix::io::Errno;

use crate::copy;
use crate::error::{Result, StorageError};
use crate::tree::{self, READ_DIR, Usage, entry_path};
use crate::tree_walk::{TreeEntry, TreeWalk, sorted_entries};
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
        let top = Directory {
            below: below.map(open).transpose()?,
            unreported: None,
        };
        let mut comparison = Comparison {
            overlay,
            visitor,
            walk: TreeWalk::new(open(root)?, Path::new(""), top)?,
        };
        comparison.report_deleted(Path::new(""))?;
        while let Some(entry) = comparison.walk.next_entry() {
            match entry.stat() {
                Ok(stat) => comparison.entry(entry, stat)?,
                // The container may be running and may have removed the file.
                Err(Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    };
    run(visitor).map_err(|e| StorageError::path("read", root, e))
}

struct Comparison<'a> {
    overlay: bool,
    visitor: &'a mut dyn Visitor,
    walk: TreeWalk<Directory>,
}

struct Directory {
    /// The same directory in the layers below.
    below: Option<OwnedFd>,
    /// An unchanged directory is reported only before the first change in it.
    unreported: Option<(TreeEntry, Stat)>,
}

impl Comparison<'_> {
    fn entry(&mut self, entry: TreeEntry, stat: Stat) -> io::Result<()> {
        let (dir, name, path) = (&*entry.directory, &*entry.name, entry.path.clone());
        if self.overlay && is_whiteout(&stat) {
            return self.visitor.deleted(&path);
        }
        let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
        let below = self.walk.state().and_then(|directory| directory.below.as_ref());
        let unchanged = below.is_some_and(|below| {
            rustix::fs::statat(below, name, AtFlags::SYMLINK_NOFOLLOW)
                .is_ok_and(|lower| same(dir, below, name, &lower, &stat))
        });
        let below = below
            .filter(|_| is_directory)
            .and_then(|below| rustix::fs::openat(below, name, READ_DIR, Mode::empty()).ok());
        if !unchanged {
            self.report_parents()?;
            self.visitor.entry(dir, name, &path, &stat)?;
        }
        if !is_directory {
            return Ok(());
        }
        if self.overlay && is_opaque(&entry_path(dir, name)) {
            self.visitor.opaque(&path, &stat)?;
        }
        let child = tree::open_child_dir(dir, &CString::new(name.as_bytes())?)?;
        let unreported = unchanged.then_some((entry, stat));
        self.walk.enter(child, &path, Directory { below, unreported })?;
        self.report_deleted(&path)
    }

    /// Reports the files that only the layers below have in the directory that was just entered.
    fn report_deleted(&mut self, path: &Path) -> io::Result<()> {
        let Some(below) = self.walk.state().and_then(|directory| directory.below.as_ref()) else {
            return Ok(());
        };
        for (name, _) in sorted_entries(below)? {
            if self
                .walk
                .remaining()
                .binary_search_by(|(own, _)| own.cmp(&name))
                .is_err()
            {
                self.report_parents()?;
                self.visitor.deleted(&path.join(name))?;
            }
        }
        Ok(())
    }

    fn report_parents(&mut self) -> io::Result<()> {
        for (entry, stat) in self.walk.states_mut().filter_map(|each| each.unreported.take()) {
            self.visitor
                .entry(&entry.directory, &entry.name, &entry.path, &stat)?;
        }
        Ok(())
    }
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
