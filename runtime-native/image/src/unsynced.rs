//! Tracks blobs that are visible, but not on disk yet.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// More blobs are synced with their file system. That takes one flush, but also writes unpacked layers and other programs' data.
const MAX_SEPARATE: usize = 16;

/// A blob stays listed until its sync has ended, so a second caller does not return early.
#[derive(Default)]
pub(crate) struct UnsyncedBlobs {
    /// Numbered, because a blob may be deleted and written again during a sync.
    paths: Mutex<BTreeMap<u64, PathBuf>>,
    next: AtomicU64,
}

impl UnsyncedBlobs {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, PathBuf>> {
        self.paths.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, path: PathBuf) {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(number, path);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    /// Syncs the blobs and the directory that holds them.
    pub(crate) fn sync(&self, directory: &Path) -> io::Result<()> {
        let paths = self.lock().clone();
        if paths.is_empty() {
            return Ok(());
        }
        let directory = File::open(directory)?;
        if paths.len() > MAX_SEPARATE {
            rustix::fs::syncfs(&directory)?;
        } else {
            for path in paths.values() {
                match File::open(path) {
                    // It was deleted meanwhile.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    file => file?.sync_all()?,
                }
            }
            directory.sync_all()?;
        }
        self.lock().retain(|number, _| !paths.contains_key(number));
        Ok(())
    }
}
