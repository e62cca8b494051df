//! Checks that data from outside (images, archives) fits on a file system, and keeps a reserve free for the engine and other
//! programs.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use rustix::fs::{CWD, Mode, OFlags, StatVfs};

use crate::deletions::wait_for_deletions;
use crate::error::{Result, StorageError};
use crate::subvolume;

/// The reserve is a twentieth of the file system, up to these limits in bytes and inodes.
const RESERVED_FRACTION: u64 = 20;
const MAX_RESERVED_BYTES: u64 = 256 << 20;
const MAX_RESERVED_INODES: u64 = 10_000;
/// Disk space of a directory entry besides the file's data.
const ENTRY: u64 = 4096;
/// Other programs use space, too, so free space is measured again after a quarter of it was taken.
const PART: u64 = 4;
const MAX_UNMEASURED: u64 = 64 << 20;

/// Reserves disk space. Call it before writing.
pub struct DiskReserve {
    place: OwnedFd,
    /// What may be written before free space is measured again.
    granted: u64,
    late: bool,
}

impl DiskReserve {
    /// For the file system of a directory.
    pub fn at(directory: &Path) -> Result<Self> {
        Self::below(CWD, directory).map_err(|e| StorageError::path("open", directory, e))
    }

    /// For the file system of an open directory.
    pub fn of(directory: &OwnedFd) -> Result<Self> {
        Self::below(directory, Path::new(".")).map_err(|e| StorageError::io("open the root", e))
    }

    fn below(directory: impl AsFd, path: &Path) -> rustix::io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let place = rustix::fs::openat(directory, path, flags, Mode::empty())?;
        Ok(Self {
            // btrfs only counts data as used after it was allocated on disk
            late: subvolume::is_btrfs(&place),
            place,
            granted: 0,
        })
    }

    /// Reserves space for one more directory entry.
    pub fn entry(&mut self) -> io::Result<()> {
        self.take(ENTRY)
    }

    /// Reserves `bytes`, or returns an error of the kind [`io::ErrorKind::StorageFull`].
    pub fn take(&mut self, bytes: u64) -> io::Result<()> {
        if bytes > self.granted {
            self.granted = self.measure(bytes).or_else(|_| {
                wait_for_deletions();
                self.measure(bytes)
            })?;
        }
        self.granted -= bytes;
        Ok(())
    }

    /// Rejects a file that is larger than the file system.
    pub(crate) fn fits(&self, bytes: u64) -> io::Result<()> {
        let all = rustix::fs::fstatvfs(&self.place)?;
        if bytes > all.f_blocks.saturating_mul(all.f_frsize) {
            let text =
                format!("no space left on device: a file of {bytes} bytes is larger than the file system");
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }

    /// How much may be written before the next measurement, at least `wanted`.
    fn measure(&self, wanted: u64) -> io::Result<u64> {
        if self.late {
            rustix::fs::syncfs(&self.place)?;
        }
        let now = rustix::fs::fstatvfs(&self.place)?;
        let bytes = |blocks: u64| blocks.saturating_mul(now.f_frsize);
        let reserved = (bytes(now.f_blocks) / RESERVED_FRACTION).min(MAX_RESERVED_BYTES);
        let left = bytes(now.f_bavail).saturating_sub(reserved);
        if left < wanted {
            return Err(full(&format!("the last {} MiB", reserved.div_ceil(1 << 20))));
        }
        let inodes = inodes_left(&now);
        if inodes == 0 {
            return Err(full("its last inodes"));
        }
        let part = left.min(inodes.saturating_mul(ENTRY)) / PART;
        Ok(part.min(MAX_UNMEASURED).max(wanted))
    }
}

/// Some file systems do not limit inodes.
fn inodes_left(now: &StatVfs) -> u64 {
    if now.f_files == 0 {
        return u64::MAX;
    }
    now.f_favail
        .saturating_sub((now.f_files / RESERVED_FRACTION).min(MAX_RESERVED_INODES))
}

fn full(reserved: &str) -> io::Error {
    let text = format!("no space left on device: {reserved} are reserved for Creel and other programs");
    io::Error::new(io::ErrorKind::StorageFull, text)
}
