//! A file that reserves disk space for the log. When other programs have filled the disk, it releases space
//! for one write at a time, so that they can take almost none of it.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Code, Result};

/// The space that a write may need beyond its data: partial blocks, file system metadata, a new log file.
const OVERHEAD: u64 = 32 << 10;
/// A write does not use the reserve if this much space would remain free.
const AMPLE: u64 = 4 << 20;
/// Another program may take the released space first. Each attempt releases four times as much as the last.
const ATTEMPTS: u32 = 4;
/// The reserve is at most 1/FRACTION of its file system.
const FRACTION: u64 = 20;

/// The free bytes of a file system, and its size.
pub(crate) fn space_at(dir: &Path) -> Option<(u64, u64)> {
    use std::os::unix::ffi::OsStrExt;
    let path = std::ffi::CString::new(dir.as_os_str().as_bytes()).ok()?;
    let mut stat = std::mem::MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the path ends with a zero byte, and the result is only read if the call succeeded.
    let stat = unsafe { (libc::statvfs(path.as_ptr(), stat.as_mut_ptr()) == 0).then(|| stat.assume_init()) }?;
    Some((stat.f_bavail * stat.f_frsize, stat.f_blocks * stat.f_frsize))
}

/// The file `reserve` in a log's directory. If it cannot be created or resized, the log works without a
/// reserve.
pub(crate) struct Reserve {
    dir: PathBuf,
    /// The target size; 0: no reserve.
    wanted: u64,
    /// Whether the file may be smaller than the target size.
    is_short: AtomicBool,
}

impl Reserve {
    pub(crate) fn new(dir: &Path, most: u64) -> Self {
        let size = space_at(dir).map_or(0, |(_, size)| size);
        Self {
            dir: dir.to_path_buf(),
            wanted: most.min(size / FRACTION),
            is_short: AtomicBool::new(true),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        std::fs::metadata(self.dir.join("reserve")).map_or(0, |found| found.len())
    }

    /// Grows the file to its target size, if at least as much space remains free.
    pub(crate) fn refill(&self) {
        if self.wanted > 0 && self.is_short.load(Ordering::Relaxed) && self.free() > 2 * self.wanted {
            self.grow_to(self.wanted);
            self.is_short.store(self.bytes() < self.wanted, Ordering::Relaxed);
        }
    }

    /// Runs a write of about `bytes`, with space from the reserve if the disk has none.
    pub(crate) fn with_room<T>(&self, bytes: u64, write: impl Fn() -> Result<T>) -> Result<T> {
        if self.wanted == 0 {
            return write();
        }
        let is_full = |result: &Result<T>| result.as_ref().is_err_and(|error| error.code == Code::DiskFull);
        if self.free() > bytes + AMPLE {
            let result = write();
            if !is_full(&result) {
                return result;
            }
        }
        let before = self.bytes();
        let mut offered = bytes + OVERHEAD;
        let mut attempts = 0;
        loop {
            self.shrink_to(self.bytes().saturating_sub(offered));
            let result = write();
            attempts += 1;
            if !is_full(&result) || attempts == ATTEMPTS || self.bytes() == 0 {
                self.grow_to(before.min(self.bytes() + self.free()));
                return result;
            }
            offered *= 4;
        }
    }

    /// Excludes the blocks that are reserved for root, so it can be 0 while writes still succeed.
    fn free(&self) -> u64 {
        space_at(&self.dir).map_or(u64::MAX / 2, |(free, _)| free)
    }

    fn open(&self) -> Option<File> {
        let mut options = File::options();
        options.write(true).create(true).truncate(false);
        options.open(self.dir.join("reserve")).ok()
    }

    fn shrink_to(&self, bytes: u64) {
        self.is_short.store(true, Ordering::Relaxed);
        // A disk failure is reported by the write that follows.
        let _ = self.open().map(|file| file.set_len(bytes));
    }

    fn grow_to(&self, bytes: u64) {
        let have = self.bytes();
        if let Some(file) = self.open().filter(|_| bytes > have) {
            // SAFETY: a system call on an open file. After a failure, the file's size still shows how much is
            // reserved.
            unsafe { libc::posix_fallocate(file.as_raw_fd(), have as i64, (bytes - have) as i64) };
        }
    }
}
