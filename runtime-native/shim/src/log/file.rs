//! The files of a log: the current one and, after rotations, older ones.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use flate2::{Compression, GzBuilder};

use crate::exit::ignore_missing;
use crate::helper::Helper;
use crate::protocol::{Failure, FailureKind, LogConfig, LogDriver};

use super::local;

/// How long a container's exit waits for a file that is being compressed.
const LAST: Duration = Duration::from_secs(1);
/// How long a rotation waits for the one before, once the file has twice its maximum size.
const SLOW: Duration = Duration::from_secs(10);

/// Identifies a file across rotations: its inode and creation time. A compressed file has the identity in the comment of
/// its gzip header.
pub fn identity(file: &File) -> io::Result<String> {
    let metadata = file.metadata()?;
    let made = metadata
        .created()
        .ok()
        .and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let made = made.map_or(0, |since| since.as_nanos());
    Ok(format!("{:x}-{made:x}", metadata.ino()))
}

/// The extended attribute with a file's number.
const NUMBER: &std::ffi::CStr = c"user.creel.number";

/// How many files the log had up to this one; 0 if the file system has no extended attributes.
pub fn number(file: &File) -> u64 {
    let mut value = [0u8; 8];
    // SAFETY: the value is written to a buffer whose length is given.
    let length = unsafe { libc::fgetxattr(file.as_raw_fd(), NUMBER.as_ptr(), value.as_mut_ptr().cast(), 8) };
    if length == 8 { u64::from_le_bytes(value) } else { 0 }
}

/// Numbers a file. Where that is impossible, readers cannot tell that they missed a file.
pub fn set_number(file: &File, number: u64) {
    let value = number.to_le_bytes();
    // SAFETY: the value is read from a buffer whose length is given.
    unsafe { libc::fsetxattr(file.as_raw_fd(), NUMBER.as_ptr(), value.as_ptr().cast(), 8, 0) };
}

/// The path of rotated file `number`; 1 is the newest.
pub fn rotated(log: &Path, number: u32) -> PathBuf {
    let mut path = log.to_path_buf().into_os_string();
    path.push(format!(".{number}"));
    path.into()
}

/// The path of a file after compression.
pub fn compressed(path: &Path) -> PathBuf {
    let mut path = path.to_path_buf().into_os_string();
    path.push(".gz");
    path.into()
}

/// The current file. After a failed write it still contains only complete entries.
pub(super) struct LogFile {
    config: LogConfig,
    file: Option<File>,
    size: u64,
    compressing: Option<Helper>,
}

impl LogFile {
    pub(super) fn open(config: LogConfig) -> io::Result<Self> {
        let mut log = Self {
            config,
            file: None,
            size: 0,
            compressing: None,
        };
        log.reopen(1)?;
        Ok(log)
    }

    pub(super) fn descriptor(&self) -> Option<RawFd> {
        self.file.as_ref().map(AsRawFd::as_raw_fd)
    }

    /// Whether a new file should be started: this one would grow by `after` bytes, and by `before` without the last entry.
    pub(super) fn full(&self, after: usize, before: usize) -> bool {
        let after = self.size + after as u64;
        let max = self.config.max_size;
        if max == 0 || after <= max || self.size + before as u64 == 0 {
            return false;
        }
        // The last rotated file is still being compressed. Output only waits for that if the log is far beyond its size.
        let limit = if after > 2 * max { SLOW } else { Duration::ZERO };
        self.compressing
            .as_ref()
            .is_none_or(|helper| helper.finished(limit))
    }

    /// Writes complete entries: all of them or none.
    pub(super) fn append(&mut self, entries: &[u8]) -> io::Result<()> {
        if self.file.is_none() {
            self.reopen(1)?;
        }
        let Some(file) = &mut self.file else { return Ok(()) };
        let written = file.write_all(entries);
        match written {
            Ok(()) => self.size += entries.len() as u64,
            Err(_) => drop(file.set_len(self.size)),
        }
        written
    }

    /// Renames `LOG` to `LOG.1`, that to `LOG.2` and so on, and deletes the oldest.
    pub(super) fn rotate(&mut self) -> io::Result<()> {
        if let Some(helper) = self.compressing.take() {
            helper.reap();
        }
        let log = &self.config.path;
        let next = self.file.as_ref().map_or(0, number) + 1;
        if self.config.max_file <= 1 {
            fs::remove_file(log)?;
        } else {
            for number in (1..self.config.max_file - 1).rev() {
                shift(&rotated(log, number), &rotated(log, number + 1))?;
            }
            shift(log, &rotated(log, 1))?;
        }
        let full = self.file.take();
        if let Some(full) = full.filter(|_| self.config.compress && self.config.max_file > 1) {
            let (path, keep) = (rotated(log, 1), full.as_raw_fd());
            let work = move || match compress(full, &path) {
                Ok(()) => Ok(0),
                Err(err) => Err(Failure::new(FailureKind::Internal, err.to_string())),
            };
            // If compression cannot be started, the file stays uncompressed.
            self.compressing = Helper::spawn(&[keep], work).ok();
        }
        self.reopen(next)
    }

    /// Stops a helper that is still compressing a file.
    pub(super) fn close(mut self) {
        if let Some(helper) = self.compressing.take().filter(|helper| !helper.finished(LAST)) {
            helper.kill();
            creel_failure::remove_leftover(unfinished(&rotated(&self.config.path, 1)));
        }
    }

    /// Opens the current file. A new one gets the number `next`.
    fn reopen(&mut self, next: u64) -> io::Result<()> {
        if let Some(folder) = self.config.path.parent().filter(|folder| !folder.exists()) {
            fs::create_dir(folder)?;
        }
        let mut file = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .mode(0o640)
            .open(&self.config.path)?;
        self.size = repair(&mut file, self.config.driver)?;
        if self.size == 0 && number(&file) == 0 {
            set_number(&file, next);
        }
        self.file = Some(file);
        Ok(())
    }
}

/// Renames a file, compressed or not, and replaces what is there in either form.
fn shift(from: &Path, to: &Path) -> io::Result<()> {
    let (plain, packed) = (from.exists(), compressed(from).exists());
    if !plain && !packed {
        return Ok(());
    }
    ignore_missing(fs::remove_file(compressed(to)))?;
    if plain {
        // A compressed file beside it is incomplete.
        ignore_missing(fs::remove_file(compressed(from)))?;
        return fs::rename(from, to);
    }
    ignore_missing(fs::remove_file(to))?;
    fs::rename(compressed(from), compressed(to))
}

/// Completes or removes a torn entry at the end of a file, so that others can follow. Returns the file's size.
fn repair(file: &mut File, driver: LogDriver) -> io::Result<u64> {
    let size = file.metadata()?.len();
    if size == 0 {
        return Ok(0);
    }
    if driver == LogDriver::Local {
        return repair_local(file, size);
    }
    let mut last = [0];
    file.seek(SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    if last == *b"\n" {
        return Ok(size);
    }
    file.write_all(b"\n")?;
    Ok(size + 1)
}

fn repair_local(file: &mut File, size: u64) -> io::Result<u64> {
    // Only the last entry can be torn, so a complete one ends within the length of two.
    let window = size.min(2 * (local::MAX_TEXT + local::OVERHEAD) as u64);
    let mut tail = vec![0; window as usize];
    file.seek(SeekFrom::Start(size - window))?;
    file.read_exact(&mut tail)?;
    let end = (0..=tail.len())
        .rev()
        .find(|end| local::last(&tail[..*end]).is_some());
    let good = size - window + end.unwrap_or(0) as u64;
    if good < size {
        file.set_len(good)?;
    }
    Ok(good)
}

fn unfinished(path: &Path) -> PathBuf {
    compressed(path).with_extension("gz.tmp")
}

fn compress(mut full: File, path: &Path) -> io::Result<()> {
    let target = unfinished(path);
    let packed = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o640)
        .open(&target)?;
    set_number(&packed, number(&full));
    full.seek(SeekFrom::Start(0))?;
    let mut encoder = GzBuilder::new()
        .comment(identity(&full)?)
        .write(packed, Compression::fast());
    let written = io::copy(&mut full, &mut encoder)
        .and_then(|_| encoder.finish())
        .map(drop);
    if let Err(err) = written {
        creel_failure::remove_leftover(&target);
        return Err(err);
    }
    fs::rename(&target, compressed(path))?;
    fs::remove_file(path)
}
