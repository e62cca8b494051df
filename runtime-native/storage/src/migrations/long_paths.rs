//! Finds and replaces layers in which Creel up to 0.5.0 turned files with long paths into empty directories.
//!
//! An empty file in a layer's directory records its state:
//!
//! | file | meaning | next |
//! |---|---|---|
//! | none | an earlier release unpacked it, or a layer below it is not checked yet | `intact` or `damaged` |
//! | `intact` | it matches its archive | |
//! | `damaged` | it does not, or it was created on a damaged layer | `repaired` |
//! | `repaired` | it was unpacked again | |
//!
//! A container that keeps the files of a replaced layer has the file `damaged` too. Overlay mounts still read that layer, so it
//! stays in `replaced/` until the last such container is unmounted.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustix::fs::FileType;

use crate::error::{Result, StorageError};
use crate::tarstream::TarReader;
use crate::tree_walk::TreeWalk;
use crate::unpack;

/// The damage needs a name of 100 bytes in the header. That may include `./`, and a directory that GNU tar adds for sparse files.
const MIN_AFFECTED_PATH: usize = 64;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Mark {
    Intact,
    Damaged,
    Repaired,
}

impl Mark {
    fn path(self, directory: &Path) -> PathBuf {
        directory.join(match self {
            Self::Intact => "intact",
            Self::Damaged => "damaged",
            Self::Repaired => "repaired",
        })
    }

    pub(crate) fn is_on(self, directory: &Path) -> bool {
        self.path(directory).exists()
    }

    pub(crate) fn set(self, directory: &Path) -> Result<()> {
        let path = self.path(directory);
        fs::write(&path, "").map_err(|e| StorageError::path("create", &path, e))
    }

    pub(crate) fn clear(self, directory: &Path) -> Result<()> {
        let path = self.path(directory);
        fs::remove_file(&path).map_err(|e| StorageError::path("remove", &path, e))
    }
}

/// Whether the layer in this directory is known to match its archive.
pub(crate) fn is_sound(directory: &Path) -> bool {
    Mark::Intact.is_on(directory) || Mark::Repaired.is_on(directory)
}

/// The empty directories with long paths. Most layers have none, so their archives need not be read.
pub(crate) fn suspects(root: &Path) -> Result<HashSet<PathBuf>> {
    let find = || -> io::Result<HashSet<PathBuf>> {
        let mut found = HashSet::new();
        let mut walk = TreeWalk::new(File::open(root)?.into(), Path::new(""), ())?;
        while let Some(entry) = walk.next_entry() {
            if entry.kind == FileType::Directory {
                walk.enter(entry.open_directory()?, &entry.path, ())?;
                if walk.remaining().is_empty() && entry.path.as_os_str().len() >= MIN_AFFECTED_PATH {
                    found.insert(entry.path);
                }
            }
        }
        Ok(found)
    };
    find().map_err(|e| StorageError::path("read", root, e))
}

/// Whether the archive has something other than a directory at one of these paths.
pub(crate) fn has_file_at(archive: impl Read, paths: &HashSet<PathBuf>) -> Result<bool> {
    let mut archive = TarReader::new(archive);
    let invalid = |e| StorageError::archive("invalid layer archive", e);
    while let Some(entry) = archive.next_entry().map_err(invalid)? {
        if !entry.kind.is_dir() && paths.contains(&unpack::clean(&entry.path)?) {
            return Ok(true);
        }
    }
    Ok(false)
}
