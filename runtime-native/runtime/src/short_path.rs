//! Paths of sockets in deep directories.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

use crate::RuntimeError;

/// A path to a socket that fits into a socket address (107 bytes), however long the directory's path is. Valid while this
/// value exists, also in other processes.
pub struct ShortPath {
    _directory: File,
    path: String,
}

impl ShortPath {
    pub fn of(socket: &Path) -> Result<Self, RuntimeError> {
        let parent = socket.parent().unwrap_or(Path::new("/"));
        let name = socket.file_name().and_then(|name| name.to_str());
        let name =
            name.ok_or_else(|| RuntimeError::Invalid(format!("{} is no socket's path", socket.display())))?;
        let directory = File::open(parent).map_err(|err| RuntimeError::io("open", parent, err))?;
        Ok(Self {
            path: format!("/proc/{}/fd/{}/{name}", std::process::id(), directory.as_raw_fd()),
            _directory: directory,
        })
    }

    pub fn as_str(&self) -> &str {
        &self.path
    }
}
