use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use creel_storage::DiskReserve;
use creel_storage::files::{READ_DIR, entry_path, set_metadata, xattrs};
use rustix::fs::{AtFlags, FileType, Mode, Stat};
use rustix::io::Errno;

use super::regular::{self, times};
use crate::contents::is_portable;
use crate::error::{FilesError, Result};
use crate::mode::ModeChange;
use crate::parallel::{FILES_PER_THREAD, run_all};
use crate::root::{Location, is_directory};
use crate::target::{make_room, not_a_directory};
use crate::walk::{Entry, Visitor};

/// How much work is queued at most. Its directories stay open until it is done.
const MAX_FILES: usize = 8192;
const MAX_DIRECTORIES: usize = 128;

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
    top: Arc<OwnedFd>,
    /// For messages.
    path: PathBuf,
    /// The directories that are being copied, without the top one.
    open: Vec<OpenDirectory>,
    /// The first copy of each file with several names.
    links: HashMap<(u64, u64), PathBuf>,
    /// Small files that are yet to be copied, by directory: threads in the same one would wait for its lock.
    files: Vec<Vec<Queued>>,
    file_count: usize,
    /// Directories that get their attributes after that, because each new entry changes their time.
    directories: Vec<Queued>,
}

/// The entry `name` of the directory `from`, with the directory and the attributes of its copy.
struct Queued {
    from: Arc<OwnedFd>,
    to: Arc<OwnedFd>,
    name: OsString,
    wanted: Stat,
    /// For messages.
    path: PathBuf,
}

struct OpenDirectory {
    directory: Arc<OwnedFd>,
    is_new: bool,
}

impl<'a> Copier<'a> {
    /// `path` is the path of `top`.
    pub(super) fn new(top: OwnedFd, path: PathBuf, changes: &'a Changes, room: &'a mut DiskReserve) -> Self {
        Self {
            changes,
            room,
            top: Arc::new(top),
            path,
            open: Vec::new(),
            links: HashMap::new(),
            files: Vec::new(),
            file_count: 0,
            directories: Vec::new(),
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

    /// Completes the copy, and gives the top directory the times of its source.
    pub(super) fn finish(mut self, source: &Stat) -> Result<()> {
        self.flush()?;
        rustix::fs::futimens(&self.top, &times(source))
            .map_err(|e| FilesError::path("set the time of", &self.path, e))
    }

    fn parent(&self) -> &Arc<OwnedFd> {
        self.open.last().map_or(&self.top, |open| &open.directory)
    }

    /// Removes what the new file `name` replaces.
    fn replace(&self, name: &OsStr, path: &Path) -> Result<()> {
        match self.open.last() {
            Some(open) if open.is_new => Ok(()),
            _ => make_room(self.parent(), name, path),
        }
    }

    fn queued(&self, entry: &Entry<'_>) -> Queued {
        Queued {
            from: Arc::clone(entry.directory),
            to: Arc::clone(self.parent()),
            name: entry.name.to_owned(),
            wanted: self.changes.apply(entry.stat),
            path: self.path.join(entry.path),
        }
    }

    fn queue_file(&mut self, entry: &Entry<'_>) -> Result<()> {
        let file = self.queued(entry);
        self.replace(&file.name, &file.path)?;
        match self.files.last_mut() {
            Some(group) if Arc::ptr_eq(&group[0].to, &file.to) => group.push(file),
            _ => self.files.push(vec![file]),
        }
        self.file_count += 1;
        self.flush_if_full()
    }

    fn flush_if_full(&mut self) -> Result<()> {
        if self.file_count >= MAX_FILES || self.files.len() + self.directories.len() >= MAX_DIRECTORIES {
            self.flush()?;
        }
        Ok(())
    }

    /// Does the queued work.
    fn flush(&mut self) -> Result<()> {
        let room = Mutex::new(&mut *self.room);
        let copy = |file: &Queued| {
            let mut room = room.lock().unwrap_or_else(PoisonError::into_inner);
            room.entry()?;
            room.take(file.wanted.st_size as u64)?;
            drop(room);
            regular::copy_small(&file.from, &file.name, &file.wanted, &file.to)
        };
        let threads = self.file_count / FILES_PER_THREAD;
        run_all(&self.files, threads, |group, _: &mut ()| {
            for file in group {
                copy(file).map_err(|e| FilesError::path("copy to", &file.path, e))?;
            }
            Ok(())
        })?;
        self.files.clear();
        self.file_count = 0;
        self.directories.drain(..).try_for_each(|each| {
            set_attributes(&each.from, &each.name, &each.wanted, &each.to, &each.name)
                .map_err(|e| FilesError::path("set the attributes of", &each.path, e))
        })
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
        self.replace(new_name, &full)?;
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
            let parent = Arc::clone(self.parent());
            return regular::copy(from, name, &changed, &parent, new_name, self.room).map_err(failed);
        }
        self.copy_special(from, name, &changed, new_name)
            .map_err(|e| failed(e.into()))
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
        let is_regular = FileType::from_raw_mode(entry.stat.st_mode) == FileType::RegularFile;
        // A file with several names must exist when the next one is linked to it.
        if is_regular && entry.stat.st_nlink == 1 && regular::is_small(entry.stat) {
            return self.queue_file(entry);
        }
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
            Ok(directory) => Arc::new(directory),
            Err(Errno::NOTDIR | Errno::LOOP) => return Err(not_a_directory(&path)),
            Err(error) => return Err(failed(error.into())),
        };
        self.open.push(OpenDirectory { directory, is_new });
        Ok(())
    }

    fn leave(&mut self, entry: &Entry<'_>, is_selected: bool) -> Result<()> {
        let is_new = self.open.pop().is_some_and(|open| open.is_new);
        // An existing directory only changes if it was selected itself.
        if !is_new && !is_selected {
            return Ok(());
        }
        self.directories.push(self.queued(entry));
        self.flush_if_full()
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
