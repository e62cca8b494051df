use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use creel_storage::DiskReserve;
use creel_storage::files::{READ_DIR, copy_content, entry_path, file_xattrs, set_metadata, xattrs};
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Stat, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use crate::contents::is_portable;
use crate::error::{FilesError, Result};
use crate::mode::ModeChange;
use crate::root::{Location, is_directory};
use crate::target::{make_room, not_a_directory};
use crate::walk::{Entry, Visitor};

/// What becomes different from the source.
pub(super) struct Changes {
    pub owner: Option<(u32, u32)>,
    pub mode: Option<ModeChange>,
}

impl Changes {
    /// The attributes of the copy.
    fn apply(&self, stat: &Stat) -> Stat {
        let mut changed = *stat;
        if let Some((user, group)) = self.owner {
            (changed.st_uid, changed.st_gid) = (user, group);
        }
        if let Some(mode) = &self.mode {
            changed.st_mode = stat.st_mode & !0o7777 | mode.apply(stat.st_mode & 0o7777, is_directory(stat));
        }
        changed
    }
}

/// Copies files into a directory.
pub(super) struct Copier<'a> {
    changes: &'a Changes,
    room: &'a mut DiskReserve,
    top: OwnedFd,
    /// For messages.
    path: PathBuf,
    /// The directories that are being copied, without the top one.
    open: Vec<OpenDirectory>,
    /// The first copy of each file with several names.
    links: HashMap<(u64, u64), PathBuf>,
}

struct OpenDirectory {
    directory: OwnedFd,
    is_new: bool,
}

impl<'a> Copier<'a> {
    /// `path` is the path of `top`.
    pub(super) fn new(top: OwnedFd, path: PathBuf, changes: &'a Changes, room: &'a mut DiskReserve) -> Self {
        Self {
            changes,
            room,
            top,
            path,
            open: Vec::new(),
            links: HashMap::new(),
        }
    }

    /// Copies one file, which gets another name.
    pub(super) fn copy_as(mut self, name: &OsStr, source: &Location) -> Result<()> {
        self.copy(
            &*source.open_parent()?,
            source.name(),
            &source.stat,
            name,
            Path::new(name),
        )
    }

    /// Gives the top directory the times of its source.
    pub(super) fn finish(self, source: &Stat) -> Result<()> {
        rustix::fs::futimens(&self.top, &times(source))
            .map_err(|e| FilesError::path("set the time of", &self.path, e))
    }

    fn parent(&self) -> &OwnedFd {
        self.open.last().map_or(&self.top, |open| &open.directory)
    }

    fn copy(
        &mut self,
        from: &OwnedFd,
        name: &OsStr,
        stat: &Stat,
        new_name: &OsStr,
        path: &Path,
    ) -> Result<()> {
        let full = self.path.join(path);
        if !self.open.last().is_some_and(|open| open.is_new) {
            make_room(self.parent(), new_name, &full)?;
        }
        let failed = |e: std::io::Error| FilesError::path("copy to", &full, e);
        if stat.st_nlink > 1 {
            if let Some(first) = self.links.get(&(stat.st_dev, stat.st_ino)) {
                return rustix::fs::linkat(&self.top, first, self.parent(), new_name, AtFlags::empty())
                    .map_err(|e| failed(e.into()));
            }
            self.links.insert((stat.st_dev, stat.st_ino), path.to_owned());
        }
        self.room.entry().map_err(failed)?;
        let changed = self.changes.apply(stat);
        if FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile {
            return self.copy_regular(from, name, &changed, new_name).map_err(failed);
        }
        self.copy_special(from, name, &changed, new_name)
            .map_err(|e| failed(e.into()))
    }

    fn copy_regular(
        &mut self,
        from: &OwnedFd,
        name: &OsStr,
        changed: &Stat,
        new_name: &OsStr,
    ) -> std::io::Result<()> {
        // A file that was replaced by a pipe meanwhile must not block.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let source = rustix::fs::openat(from, name, flags, Mode::empty())?;
        let parent = self.open.last().map_or(&self.top, |open| &open.directory);
        let file = copy_content(&source, parent.as_fd(), new_name, self.room)?;
        let owner = (Uid::from_raw(changed.st_uid), Gid::from_raw(changed.st_gid));
        rustix::fs::fchown(&file, Some(owner.0), Some(owner.1))?;
        rustix::fs::fchmod(&file, Mode::from_raw_mode(changed.st_mode & 0o7777))?;
        for (key, value) in file_xattrs(&source)?.iter().filter(|(key, _)| is_portable(key)) {
            match rustix::fs::fsetxattr(&file, OsStr::from_bytes(key), value, XattrFlags::empty()) {
                Ok(()) | Err(Errno::NOTSUP) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(rustix::fs::futimens(&file, &times(changed))?)
    }

    fn copy_special(
        &self,
        from: &OwnedFd,
        name: &OsStr,
        changed: &Stat,
        new_name: &OsStr,
    ) -> rustix::io::Result<()> {
        let parent = self.parent();
        let mode = Mode::from_raw_mode(changed.st_mode & 0o777);
        match FileType::from_raw_mode(changed.st_mode) {
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(from, name, Vec::new())?;
                rustix::fs::symlinkat(target, parent, new_name)?;
            }
            // Without the process that listens on it, a socket is an empty file.
            FileType::Socket => rustix::fs::mknodat(parent, new_name, FileType::RegularFile, mode, 0)?,
            kind => rustix::fs::mknodat(parent, new_name, kind, mode, changed.st_rdev)?,
        }
        set_attributes(from, name, changed, parent, new_name)
    }
}

impl Visitor for Copier<'_> {
    fn file(&mut self, entry: &Entry<'_>) -> Result<()> {
        self.copy(entry.directory, entry.name, entry.stat, entry.name, entry.path)
    }

    fn enter(&mut self, entry: &Entry<'_>, _: bool) -> Result<()> {
        let path = self.path.join(entry.path);
        let failed = |e: std::io::Error| FilesError::path("create", &path, e);
        self.room.entry().map_err(failed)?;
        let parent = self.parent();
        let is_new = match rustix::fs::mkdirat(parent, entry.name, Mode::from_raw_mode(0o700)) {
            Ok(()) => true,
            Err(Errno::EXIST) => false,
            Err(error) => return Err(failed(error.into())),
        };
        let directory = match rustix::fs::openat(parent, entry.name, READ_DIR, Mode::empty()) {
            Ok(directory) => directory,
            Err(Errno::NOTDIR | Errno::LOOP) => return Err(not_a_directory(&path)),
            Err(error) => return Err(failed(error.into())),
        };
        self.open.push(OpenDirectory { directory, is_new });
        Ok(())
    }

    /// The attributes come last, because each new entry changes the directory's time.
    fn leave(&mut self, entry: &Entry<'_>, is_selected: bool) -> Result<()> {
        let is_new = self.open.pop().is_some_and(|open| open.is_new);
        // An existing directory only changes if it was selected itself.
        if !is_new && !is_selected {
            return Ok(());
        }
        let changed = self.changes.apply(entry.stat);
        set_attributes(entry.directory, entry.name, &changed, self.parent(), entry.name)
            .map_err(|e| FilesError::path("set the attributes of", &self.path.join(entry.path), e))
    }
}

/// Sets owner, mode and times of `changed`, and the source's extended attributes.
fn set_attributes(
    from: &OwnedFd,
    name: &OsStr,
    changed: &Stat,
    parent: &OwnedFd,
    new_name: &OsStr,
) -> rustix::io::Result<()> {
    let mut attributes = xattrs(&entry_path(from, name), false)?;
    attributes.retain(|(key, _)| is_portable(key));
    set_metadata(changed, &attributes, parent.as_fd(), new_name)
}

fn times(stat: &Stat) -> Timestamps {
    Timestamps {
        last_access: Timespec {
            tv_sec: stat.st_atime as _,
            tv_nsec: stat.st_atime_nsec as _,
        },
        last_modification: Timespec {
            tv_sec: stat.st_mtime as _,
            tv_nsec: stat.st_mtime_nsec as _,
        },
    }
}
