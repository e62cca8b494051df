//! Reads the contents of many files on several threads.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use creel_storage::Hasher;
use creel_storage::files::file_xattrs;
use rustix::fs::{FileType, Mode, OFlags};

use crate::content_cache::{ContentCache, FileVersion};
use crate::error::{FilesError, Result};
use crate::parallel::{FILES_PER_THREAD, run_all};

const BUFFER: usize = 256 << 10;

/// The least work for which a thread is worth starting.
const MIN_BYTES: u64 = 1 << 20;

/// A regular file that is to be read.
pub(crate) struct Job {
    pub directory: Arc<OwnedFd>,
    pub name: OsString,
    /// For messages.
    pub path: PathBuf,
    pub size: u64,
    /// Where the result belongs.
    pub position: usize,
}

/// Returns the digest of content and extended attributes for each job's position.
pub(crate) fn read_contents(jobs: &[Job], cache: &ContentCache) -> Result<Vec<(usize, [u8; 32])>> {
    let bytes: u64 = jobs.iter().map(|job| job.size).sum();
    let useful = (jobs.len() / FILES_PER_THREAD).max((bytes / MIN_BYTES) as usize);
    run_all(jobs, useful, |job, buffer| {
        Ok((job.position, read(job, cache, buffer)?))
    })
}

fn read(job: &Job, cache: &ContentCache, buffer: &mut Vec<u8>) -> Result<[u8; 32]> {
    let failed = |e: std::io::Error| FilesError::path("read", &job.path, e);
    // A file that was replaced by a pipe meanwhile must not block.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file =
        rustix::fs::openat(&job.directory, &job.name, flags, Mode::empty()).map_err(|e| failed(e.into()))?;
    let before = rustix::fs::fstat(&file).map_err(|e| failed(e.into()))?;
    if FileType::from_raw_mode(before.st_mode) != FileType::RegularFile {
        return Err(failed(std::io::Error::other("it is no longer a regular file")));
    }
    let mut hasher = Hasher::new();
    let mut size = 0u64;
    buffer.resize(BUFFER, 0);
    let mut file = File::from(file);
    loop {
        let n = file.read(buffer).map_err(failed)?;
        if n == 0 {
            break;
        }
        hasher.update(&buffer[..n]);
        size += n as u64;
    }
    hasher.update(&size.to_le_bytes());
    for (name, value) in file_xattrs(&file).map_err(|e| failed(e.into()))? {
        if is_portable(&name) {
            for text in [name, value] {
                hasher.update(&(text.len() as u64).to_le_bytes());
                hasher.update(&text);
            }
        }
    }
    let digest = hasher.finish_bytes();
    let version = FileVersion::of(&before);
    if rustix::fs::fstat(&file).is_ok_and(|after| FileVersion::of(&after) == version) {
        cache.insert(version, digest);
    }
    Ok(digest)
}

/// Attributes that are part of a file. The others belong to the node.
pub(crate) fn is_portable(attribute: &[u8]) -> bool {
    let local: [&[u8]; 3] = [b"trusted.overlay.", b"user.overlay.", b"security.selinux"];
    !local.iter().any(|prefix| attribute.starts_with(prefix))
}
