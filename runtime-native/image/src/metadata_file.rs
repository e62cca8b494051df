//! The metadata on disk: `images.json`, which is replaced as a whole, and a journal of the changes since.
//!
//! With the journal, a change costs the same however many images there are. Its space is allocated in advance, so images
//! can be removed while the disk is full.
//!
//! Each line of the journal is a checksum, a blank and [`Changes`] as JSON. The checksum also covers the digest of
//! `images.json`, so replacing that file ends the journal. The first line that is not valid is the end.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use creel_storage::{Digest, Hasher, fsync_dir, write_atomic};
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

use crate::error::{ErrorKind, ImageError, Result};
use crate::metadata::{Changes, Metadata, VERSION};

/// A smaller `images.json` is replaced at each change, if the disk has room.
const SMALL: u64 = 16 << 10;
/// The bytes that are allocated behind the journal's end: enough to remove hundreds of images.
const SPARE: u64 = 128 << 10;

/// The files that hold [`Metadata`].
pub(crate) struct MetadataFile {
    path: PathBuf,
    /// The digest of `images.json`; none if it is unknown after a failure.
    digest: Option<Digest>,
    size: u64,
    /// None if the disk was too full to create it.
    journal: Option<File>,
    /// Where the next line of the journal goes.
    end: u64,
}

impl MetadataFile {
    pub(crate) fn open(data_root: &Path) -> Result<(Self, Metadata)> {
        let directory = data_root.join("image");
        fs::create_dir_all(&directory).map_err(|e| ImageError::path("create", &directory, e))?;
        for entry in fs::read_dir(&directory)
            .map_err(|e| ImageError::path("read", &directory, e))?
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with('.') {
                creel_failure::remove_leftover(entry.path());
            }
        }
        let path = directory.join("images.json");
        let bytes = read(&path)?;
        let mut metadata: Metadata = match &bytes {
            Some(bytes) => serde_json::from_slice(bytes)
                .map_err(|e| ImageError::path("read", &path, io::Error::from(e)))?,
            None => Metadata::default(),
        };
        if metadata.version != VERSION {
            let text = format!(
                "{} has format version {}, but this program only supports version {VERSION}",
                path.display(),
                metadata.version
            );
            return Err(ImageError::new(ErrorKind::Unsupported, text));
        }
        let bytes = bytes.unwrap_or_default();
        let digest = Digest::of(&bytes);
        let journal = directory.join("journal");
        let mut end = 0;
        for line in read(&journal)?
            .unwrap_or_default()
            .split_inclusive(|byte| *byte == b'\n')
        {
            let Some(changes) = decode(&digest, line) else {
                break;
            };
            metadata.apply(changes);
            end += line.len() as u64;
        }
        let journal = match open_journal(&journal) {
            Err(e) if e.kind() == io::ErrorKind::StorageFull => None,
            opened => Some(opened.map_err(|e| ImageError::path("open", &journal, e))?),
        };
        fsync_dir(&directory)?;
        let file = Self {
            path,
            digest: Some(digest),
            size: bytes.len() as u64,
            journal,
            end,
        };
        file.allocate();
        Ok((file, metadata))
    }

    /// Saves `metadata`, which differs from the saved one by `changes`. After a crash there is the old or the new one.
    pub(crate) fn save(&mut self, metadata: &Metadata, changes: &Changes) -> Result<()> {
        let rewrite = self.size < SMALL || self.end > self.size;
        if !rewrite && self.append(changes).is_ok() {
            return Ok(());
        }
        match self.rewrite(metadata) {
            Err(error) if error.kind() == ErrorKind::NoSpace => self.append(changes).map_err(|_| error),
            other => other,
        }
    }

    /// Replaces `images.json`, and empties the journal.
    fn rewrite(&mut self, metadata: &Metadata) -> Result<()> {
        let failed = |e| ImageError::path("write", &self.path, e);
        let bytes = serde_json::to_vec(metadata).map_err(|e| failed(io::Error::from(e)))?;
        if let Err(error) = write_atomic(&self.path, &bytes) {
            // It may have been replaced without a sync.
            let found = read(&self.path)
                .ok()
                .map(|bytes| Digest::of(&bytes.unwrap_or_default()));
            self.digest.take_if(|digest| Some(&*digest) != found.as_ref());
            return Err(error.into());
        }
        self.digest = None;
        if let Some(journal) = self.journal.as_ref().filter(|_| self.end > 0) {
            // Its lines would be valid again if `images.json` got the same content as before.
            let ended = journal.write_all_at(&[0], 0).and_then(|()| journal.sync_data());
            ended.map_err(failed)?;
        }
        (self.digest, self.size, self.end) = (Some(Digest::of(&bytes)), bytes.len() as u64, 0);
        Ok(())
    }

    fn append(&mut self, changes: &Changes) -> io::Result<()> {
        let (Some(journal), Some(digest)) = (&self.journal, &self.digest) else {
            return Err(io::ErrorKind::NotFound.into());
        };
        let json = serde_json::to_vec(changes)?;
        // The zero hides older lines behind this one.
        let line = [checksum(digest, &json).hex().as_bytes(), b" ", &json, b"\n\0"].concat();
        let written = journal.write_all_at(&line, self.end);
        if let Err(error) = written.and_then(|()| journal.sync_data()) {
            // Hides the line if the disk allows it. The caller gets the first error.
            let _ = journal.write_all_at(&[0], self.end);
            return Err(error);
        }
        self.end += line.len() as u64 - 1;
        self.allocate();
        Ok(())
    }

    /// Allocates space behind the journal's end, as far as the disk has some.
    fn allocate(&self) {
        let Some(journal) = &self.journal else { return };
        if let Ok(length) = journal.metadata().map(|found| found.len())
            && length < self.end + SPARE
        {
            // On a full disk, the next line's write reports it.
            let _ = journal.write_all_at(&vec![0; SPARE as usize], length);
        }
    }
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some).map_err(|e| ImageError::path("read", path, e)),
    }
}

fn open_journal(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    if file.metadata()?.len() == 0 {
        // btrfs needs new space to overwrite a file, unless it has this flag from the start. Others do not have the flag.
        let _ = ioctl_getflags(&file).and_then(|flags| ioctl_setflags(&file, flags | IFlags::NOCOW));
    }
    Ok(file)
}

fn checksum(base: &Digest, json: &[u8]) -> Digest {
    let mut hasher = Hasher::new();
    hasher.update(base.as_str().as_bytes());
    hasher.update(json);
    hasher.finish()
}

fn decode(base: &Digest, line: &[u8]) -> Option<Changes> {
    let (stated, rest) = line.strip_suffix(b"\n")?.split_at_checked(base.hex().len())?;
    let json = rest.strip_prefix(b" ")?;
    let valid = checksum(base, json).hex().as_bytes() == stated;
    valid.then(|| serde_json::from_slice(json).ok())?
}
