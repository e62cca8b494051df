use std::fs::File;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use bytes::Bytes;
use creel_storage::{Digest, DiskReserve, Hasher};
use tokio::sync::mpsc::Receiver;

use super::FetchedFile;
use crate::error::{ErrorKind, FilesError, Result};
use crate::extract::extract_file;

/// A piece of a download.
pub(super) enum Part {
    Data(Bytes),
    /// All data has been sent.
    End,
}

/// A response that is written to a file.
pub(super) struct Download {
    /// For messages.
    pub url: String,
    pub directory: PathBuf,
    pub name: String,
    pub modified: SystemTime,
    pub checksum: Option<Digest>,
    pub unpack: bool,
}

/// The name of an incomplete file.
const PARTIAL: &str = ".creel-download";

/// Deletes a file unless it was renamed.
struct Partial(PathBuf);

impl Drop for Partial {
    fn drop(&mut self) {
        creel_failure::remove_leftover(&self.0);
    }
}

impl Download {
    /// Writes the data of `parts`, and verifies it.
    pub(super) fn write(self, mut parts: Receiver<Part>) -> Result<FetchedFile> {
        let partial = Partial(self.directory.join(PARTIAL));
        let failed = |e: std::io::Error| FilesError::io(format_args!("write {}", self.name), e);
        let mut room = DiskReserve::at(&self.directory)?;
        let mut file = File::create(&partial.0).map_err(failed)?;
        let mut hasher = Hasher::new();
        let mut size = 0;
        loop {
            match parts.blocking_recv() {
                Some(Part::Data(data)) => {
                    room.take(data.len() as u64).map_err(failed)?;
                    file.write_all(&data).map_err(failed)?;
                    hasher.update(&data);
                    size += data.len() as u64;
                }
                Some(Part::End) => break,
                None => {
                    let text = format!("the download of {} was interrupted", self.url);
                    return Err(FilesError::new(ErrorKind::Unavailable, text));
                }
            }
        }
        let digest = hasher.finish();
        if let Some(expected) = self.checksum.as_ref().filter(|expected| **expected != digest) {
            let text = format!(
                "digest mismatch for {}: {digest} (expected: {expected})",
                self.url
            );
            return Err(FilesError::new(ErrorKind::ChecksumMismatch, text));
        }
        file.set_permissions(std::fs::Permissions::from_mode(0o600))
            .and_then(|()| file.set_modified(self.modified))
            .map_err(failed)?;
        let is_extracted = self.unpack && extract_file(&partial.0, Path::new(&self.name), &self.directory)?;
        if !is_extracted {
            std::fs::rename(&partial.0, self.directory.join(&self.name)).map_err(failed)?;
        }
        Ok(FetchedFile {
            name: (!is_extracted).then_some(self.name),
            digest,
            size,
        })
    }
}
