//! Checks the log engine's files before they are opened.
//!
//! The engine ignores any damage at the end of its last file. That is correct for a write that a power failure has
//! torn, but not for durable data. A torn write is the last one in the file; everything else is damage.

use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::error::{Code, Error, Result};

const MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-9986AB3E47F320B394C8E84916EB0ED5";
const FILE_HEADER: usize = MAGIC.len() + 16;
const BATCH_HEADER: usize = 16;

/// Checks every log file in `dir`; the error contains the file and the position. Then removes the files of rotations that
/// did not finish: if the engine cannot write a new file's header, it leaves that file and goes on with the one before,
/// but at its start it tolerates preallocated zeros only in the last file.
pub fn prepare(dir: &Path) -> Result<()> {
    let _lock = lock(dir)?;
    let mut unfinished = Vec::new();
    for extension in ["raftlog", "rewrite"] {
        let mut files = files(dir, extension)?;
        if let Some(last) = files.last()
            && is_blank(&read(last)?)
        {
            unfinished.extend(files.pop());
        }
        for (at, file) in files.iter().enumerate() {
            verify_file(file, at + 1 == files.len())?;
        }
    }
    let remove = |path: &PathBuf| fs::remove_file(path).map_err(|e| Error::io(path, &e));
    unfinished.iter().try_for_each(remove)
}

/// Takes the engine's lock, since another process may be in the middle of a rotation.
fn lock(dir: &Path) -> Result<fs::File> {
    let path = dir.join("LOCK");
    let file = fs::File::create(&path).map_err(|e| Error::io(&path, &e))?;
    // SAFETY: a system call on an open file.
    if unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) } == 0 {
        return Ok(file);
    }
    match io::Error::last_os_error() {
        error if error.kind() == io::ErrorKind::WouldBlock => Err(Error::in_use(dir)),
        error => Err(Error::io(&path, &error)),
    }
}

/// Writes the newest files again. After a failed `fdatasync`, Linux still serves data from its cache that it will never store.
pub fn make_durable(dir: &Path) -> Result<()> {
    for extension in ["raftlog", "rewrite"] {
        let Some(path) = files(dir, extension)?.pop() else {
            continue;
        };
        let rewrite = || {
            let file = fs::OpenOptions::new().write(true).open(&path)?;
            file.write_all_at(&fs::read(&path)?, 0)?;
            file.sync_data()
        };
        match rewrite().map_err(|e| Error::io(&path, &e)) {
            // The rewrite needs free space on a copy-on-write file system. The node must start anyway, so
            // that users can free some.
            Err(error) if error.code == Code::DiskFull => {}
            result => result?,
        }
    }
    Ok(())
}

fn files(dir: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(|e| Error::io(dir, &e))? {
        let path = entry.map_err(|e| Error::io(dir, &e))?.path();
        if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|e| Error::io(path, &e))
}

/// Whether a file never got its header.
fn is_blank(bytes: &[u8]) -> bool {
    bytes.len() < FILE_HEADER || bytes.iter().all(|b| *b == 0)
}

fn verify_file(path: &Path, last: bool) -> Result<()> {
    let bytes = read(path)?;
    let used = bytes.iter().rposition(|b| *b != 0).map_or(0, |at| at + 1);
    if is_blank(&bytes) {
        return Err(Error::damaged(path, "its header is missing"));
    }
    if !bytes.starts_with(MAGIC) {
        return Err(Error::damaged(path, "its header is wrong"));
    }
    let signature = signature(path)?;
    let mut at = FILE_HEADER;
    while at < bytes.len() {
        match whole_batch(&bytes[at..], signature) {
            Some(len) => at += len,
            None if last && !batch_follows(&bytes[at..used.max(at)], signature) => return Ok(()),
            None => {
                return Err(Error::damaged(
                    path,
                    format!("the checksum at byte {at} is wrong"),
                ));
            }
        }
    }
    Ok(())
}

/// Whether there is a valid batch after a damaged position, which then was not the last write.
fn batch_follows(bytes: &[u8], signature: u32) -> bool {
    (1..bytes.len()).any(|at| whole_batch(&bytes[at..], signature).is_some())
}

/// The length of the batch at this position, if it is valid.
fn whole_batch(bytes: &[u8], signature: u32) -> Option<usize> {
    let header = bytes.get(..BATCH_HEADER)?;
    let len = (u64::from_be_bytes(header[..8].try_into().expect("8 bytes")) >> 8) as usize;
    let footer = u64::from_be_bytes(header[8..].try_into().expect("8 bytes")) as usize;
    if footer < BATCH_HEADER || footer >= len || len > bytes.len() {
        return None;
    }
    let entries = &bytes[BATCH_HEADER..footer];
    let whole =
        sum_is_right(&bytes[footer..len], signature) && (entries.is_empty() || sum_is_right(entries, 0));
    whole.then_some(len)
}

fn sum_is_right(block: &[u8], signature: u32) -> bool {
    let Some(split) = block.len().checked_sub(4) else {
        return false;
    };
    let (body, sum) = block.split_at(split);
    let expected = u32::from_le_bytes(sum.try_into().expect("4 bytes")) ^ signature;
    !body.is_empty() && crc32fast::hash(body) == expected
}

/// The engine includes the number of the file's name in each checksum.
fn signature(path: &Path) -> Result<u32> {
    let name = path.file_stem().and_then(|s| s.to_str()).unwrap_or_default();
    let number: u64 = name
        .parse()
        .map_err(|_| Error::damaged(path, "its name is no number"))?;
    Ok(number as u32)
}
