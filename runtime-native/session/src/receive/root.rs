use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use creel_confine::Confinement;
use rustix::fs::{CWD, Mode, OFlags};

use super::entry::{as_path, split};
use crate::error::{Result, SessionError};

const DIRECTORY: OFlags = OFlags::PATH.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);

/// The directory that receives files. The kernel refuses every path that leads outside, or through a link.
pub(super) struct Root {
    fd: OwnedFd,
    stopped: AtomicBool,
}

impl Root {
    pub fn open(path: &Path) -> Result<Self> {
        let fd = rustix::fs::openat(CWD, path, DIRECTORY, Mode::empty())
            .map_err(|e| SessionError::file("open the directory", path, e))?;
        Ok(Self {
            fd,
            stopped: AtomicBool::new(false),
        })
    }

    /// Ends the threads that work on the directory, each after what it is doing.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Returns an error after [`Root::stop`]. Threads call it before they change something.
    pub fn check(&self) -> Result<()> {
        match self.stopped.load(Ordering::Relaxed) {
            true => Err(SessionError::closed("the transfer was stopped")),
            false => Ok(()),
        }
    }

    fn open_below(&self, path: &[u8], flags: OFlags) -> rustix::io::Result<OwnedFd> {
        let path = if path.is_empty() { b"." } else { path };
        creel_confine::open(&self.fd, as_path(path), flags, Confinement::Beneath)
    }

    /// Opens the root or a directory below it, to list it.
    pub fn list(&self, path: &[u8]) -> rustix::io::Result<OwnedFd> {
        self.open_below(path, creel_storage::READ_DIR)
    }

    /// Creates a file, which must not exist. The process's umask applies.
    pub fn create(&self, path: &[u8], mode: u32) -> rustix::io::Result<File> {
        let mode = Mode::from_raw_mode(mode & 0o777);
        creel_confine::create(&self.fd, as_path(path), mode, Confinement::Beneath).map(File::from)
    }
}

/// Opens the directories of one path after the other. Most follow each other in the same directory.
pub(super) struct Directories<'a> {
    root: &'a Root,
    last: Option<(Vec<u8>, OwnedFd)>,
}

impl<'a> Directories<'a> {
    pub fn new(root: &'a Root) -> Self {
        Self { root, last: None }
    }

    /// The open directory of `path`, and the name in it.
    pub fn of<'p>(&mut self, path: &'p [u8]) -> rustix::io::Result<(&OwnedFd, &'p OsStr)> {
        let (above, name) = split(path);
        if self.last.as_ref().is_none_or(|(last, _)| last != above) {
            let directory = self.root.open_below(above, DIRECTORY)?;
            self.last = Some((above.to_vec(), directory));
        }
        let (_, directory) = self.last.as_ref().expect("set above");
        Ok((directory, name))
    }
}
