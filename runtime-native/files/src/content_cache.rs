use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::Stat;

/// How many files are remembered at least. Each takes about 100 bytes.
const DEFAULT_SIZE: usize = 250_000;

/// The kernel's time stamps have steps of up to 10 ms. A file that changed within the last steps may change again without
/// getting another time.
const MIN_AGE: Duration = Duration::from_millis(50);

/// Digests of file contents, so that unchanged files are not read again. All builds share one.
pub struct ContentCache {
    size: usize,
    entries: Mutex<Entries>,
}

/// When `recent` is full, it replaces `older`. What is used moves from `older` to `recent`.
#[derive(Default)]
struct Entries {
    recent: HashMap<FileVersion, [u8; 32]>,
    older: HashMap<FileVersion, [u8; 32]>,
}

/// Identifies a file's content and attributes: any change to them also changes the last time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct FileVersion {
    device: u64,
    inode: u64,
    size: i64,
    modified: (i64, u64),
    changed: (i64, u64),
}

impl FileVersion {
    pub(crate) fn of(stat: &Stat) -> Self {
        Self {
            device: stat.st_dev,
            inode: stat.st_ino,
            size: stat.st_size,
            modified: (stat.st_mtime as _, stat.st_mtime_nsec as _),
            changed: (stat.st_ctime as _, stat.st_ctime_nsec as _),
        }
    }

    /// Whether a later change would get another time.
    fn is_final(&self) -> bool {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let changed = Duration::new(self.changed.0.max(0) as u64, self.changed.1 as u32);
        changed + MIN_AGE < now
    }
}

impl Default for ContentCache {
    fn default() -> Self {
        Self::new(DEFAULT_SIZE)
    }
}

impl ContentCache {
    /// Remembers at least `size` files, and at most twice as many.
    pub fn new(size: usize) -> Self {
        Self {
            size: size.max(1),
            entries: Mutex::default(),
        }
    }

    pub(crate) fn get(&self, version: &FileVersion) -> Option<[u8; 32]> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(digest) = entries.recent.get(version) {
            return Some(*digest);
        }
        let digest = entries.older.remove(version)?;
        entries.insert(*version, digest, self.size);
        Some(digest)
    }

    /// Remembers a digest, unless the file has changed just now.
    pub(crate) fn insert(&self, version: FileVersion, digest: [u8; 32]) {
        if version.is_final() {
            let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
            entries.insert(version, digest, self.size);
        }
    }
}

impl Entries {
    fn insert(&mut self, version: FileVersion, digest: [u8; 32], size: usize) {
        if self.recent.len() >= size {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(version, digest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(inode: u64) -> FileVersion {
        FileVersion {
            device: 1,
            inode,
            size: 0,
            modified: (0, 0),
            changed: (0, 0),
        }
    }

    #[test]
    fn the_cache_is_bounded_and_keeps_what_is_used() {
        let cache = ContentCache::new(10);
        for inode in 0..1000 {
            cache.insert(version(inode), [inode as u8; 32]);
            assert_eq!(cache.get(&version(0)), Some([0; 32]), "{inode}");
        }
        let entries = cache.entries.lock().unwrap();
        assert!(entries.recent.len() + entries.older.len() <= 20);
        drop(entries);
        assert_eq!(cache.get(&version(999)), Some([231; 32]));
        assert_eq!(cache.get(&version(500)), None);
    }

    #[test]
    fn recently_changed_file_is_not_cached() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let cache = ContentCache::new(10);
        let version = FileVersion {
            changed: (now.as_secs() as i64, now.subsec_nanos().into()),
            ..version(1)
        };
        cache.insert(version, [1; 32]);
        // If this thread had to wait for the CPU, the change is no longer recent.
        let age = (UNIX_EPOCH + now).elapsed().unwrap();
        assert!(cache.get(&version).is_none() || age > Duration::from_millis(20));
    }
}
