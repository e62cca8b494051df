use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use creel_storage::{Digest, DiskReserve, Hasher, fsync_dir, start_writeback};
use rustix::fs::{FlockOperation, Mode, OFlags};

use crate::error::{ErrorKind, ImageError, Result};
use crate::unsynced::UnsyncedBlobs;

/// The content store: blobs by their digest. A blob is visible only when it is complete and verified. It is on disk
/// before metadata refers to it:
///
/// ```text
/// content/sha256/<hex>     the blobs
/// content/ingest/          partial blobs; one named by its expected digest can be resumed
/// ```
pub struct ContentStore {
    blobs: PathBuf,
    ingest: PathBuf,
    sequence: AtomicU64,
    unsynced: UnsyncedBlobs,
}

/// How many bytes are written before the disk is asked to sync them.
const WRITEBACK: u64 = 8 << 20;
const PARTIAL: &str = ".partial";
const PARTIAL_EXPIRES: Duration = Duration::from_secs(24 * 3600);

impl ContentStore {
    /// Opens or creates the store below the data root. Partial blobs that cannot be resumed are deleted.
    pub fn open(data_root: &Path) -> Result<Self> {
        let blobs = data_root.join("content/sha256");
        let ingest = data_root.join("content/ingest");
        for path in [&blobs, &ingest] {
            let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
            made.map_err(|e| ImageError::path("create", path, e))?;
        }
        for entry in fs::read_dir(&ingest)
            .map_err(|e| ImageError::path("read", &ingest, e))?
            .flatten()
        {
            if !entry.file_name().to_string_lossy().ends_with(PARTIAL) {
                creel_failure::remove_leftover(entry.path());
            }
        }
        Ok(Self {
            blobs,
            ingest,
            sequence: AtomicU64::new(0),
            unsynced: UnsyncedBlobs::default(),
        })
    }

    fn path(&self, digest: &Digest) -> PathBuf {
        self.blobs.join(digest.hex())
    }

    /// The size of a blob, if the store has it.
    pub fn size(&self, digest: &Digest) -> Option<u64> {
        fs::metadata(self.path(digest)).ok().map(|m| m.len())
    }

    /// Opens a blob for reading.
    pub fn reader(&self, digest: &Digest) -> Result<File> {
        let path = self.path(digest);
        File::open(&path).map_err(|e| match e.kind() {
            io::ErrorKind::NotFound => {
                ImageError::new(ErrorKind::NotFound, format!("blob {digest} not found"))
            }
            _ => ImageError::path("open", &path, e),
        })
    }

    /// Reads a whole blob of at most `limit` bytes.
    pub fn read(&self, digest: &Digest, limit: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.reader(digest)?
            .take(limit + 1)
            .read_to_end(&mut bytes)
            .map_err(|e| ImageError::path("read", &self.path(digest), e))?;
        if bytes.len() as u64 > limit {
            return Err(ImageError::archive(format!(
                "blob {digest} is larger than {limit} bytes"
            )));
        }
        Ok(bytes)
    }

    /// Bytes of the blobs that are being written or can be resumed.
    pub(crate) fn partial_size(&self) -> Result<u64> {
        let entries = fs::read_dir(&self.ingest).map_err(|e| ImageError::path("read", &self.ingest, e))?;
        let sizes = entries.flatten().filter_map(|e| e.metadata().ok());
        Ok(sizes.map(|m| m.len()).sum())
    }

    /// An open descriptor of the directory that holds the blobs.
    pub(crate) fn directory(&self) -> io::Result<File> {
        File::open(&self.blobs)
    }

    /// All blobs, in no particular order.
    pub fn list(&self) -> Result<Vec<Digest>> {
        let entries = fs::read_dir(&self.blobs).map_err(|e| ImageError::path("read", &self.blobs, e))?;
        Ok(entries
            .flatten()
            .filter_map(|e| Digest::from_hex(&e.file_name().to_string_lossy()).ok())
            .collect())
    }

    /// Starts writing a blob. With an expected digest, an earlier partial write is resumed: writing continues at
    /// [`BlobWriter::offset`].
    pub fn writer(&self, expected: Option<&Digest>) -> Result<BlobWriter<'_>> {
        if let Some(expected) = expected {
            let path = self.ingest.join(format!("{}{PARTIAL}", expected.hex()));
            let file = open_partial(&path)?;
            // The holder of the lock writes; a second writer of the same blob uses a file of its own.
            if rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok()
                && is_at(&file, &path)
            {
                let mut writer = BlobWriter::new(self, file, path, Some(expected.clone()))?;
                writer.take_up()?;
                return Ok(writer);
            }
        }
        let number = self.sequence.fetch_add(1, Ordering::Relaxed);
        let path = self.ingest.join(format!("{}-{number}", std::process::id()));
        creel_failure::remove_leftover(&path);
        let file = open_partial(&path)?;
        BlobWriter::new(self, file, path, expected.cloned())
    }

    /// An unnamed temporary file.
    pub fn scratch(&self) -> Result<File> {
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        rustix::fs::open(&self.ingest, flags, Mode::from_raw_mode(0o600))
            .map(File::from)
            .map_err(|e| ImageError::path("create a file in", &self.ingest, e))
    }

    /// Stores a small blob at once and returns its digest.
    pub fn put(&self, bytes: &[u8]) -> Result<Digest> {
        let mut writer = self.writer(None)?;
        writer
            .write_all(bytes)
            .map_err(|e| ImageError::io("write blob", e))?;
        Ok(writer.finish()?.publish()?.0)
    }

    /// Stores a small blob like [`Self::put`], but does not sync it to disk; see [`BlobWriter::finish_unsynced`].
    pub(crate) fn put_unsynced(&self, bytes: &[u8]) -> Result<Digest> {
        let mut writer = self.writer(None)?;
        writer
            .write_all(bytes)
            .map_err(|e| ImageError::io("write blob", e))?;
        Ok(writer.finish_unsynced()?.publish()?.0)
    }

    /// Whether blobs were made visible without a sync since the last [`Self::sync`].
    pub(crate) fn is_unsynced(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// Syncs such blobs to disk.
    pub(crate) fn sync(&self) -> Result<()> {
        let synced = self.unsynced.sync(&self.blobs);
        synced.map_err(|e| ImageError::path("sync", &self.blobs, e))
    }

    /// Deletes a damaged blob, unless it has been replaced since `file` was opened.
    pub(crate) fn discard(&self, digest: &Digest, file: &File) -> Result<()> {
        match is_at(file, &self.path(digest)) {
            true => self.remove(digest),
            false => Ok(()),
        }
    }

    /// Deletes partial blobs that have not been written to for a day.
    pub(crate) fn expire_partial(&self) -> Result<()> {
        let entries = fs::read_dir(&self.ingest).map_err(|e| ImageError::path("read", &self.ingest, e))?;
        for entry in entries.flatten() {
            let age = entry.metadata().and_then(|m| m.modified()).map(|at| at.elapsed());
            if matches!(age, Ok(Ok(age)) if age > PARTIAL_EXPIRES) {
                creel_failure::remove_leftover(entry.path());
            }
        }
        Ok(())
    }

    /// Deletes a blob; a missing one is no error.
    pub fn remove(&self, digest: &Digest) -> Result<()> {
        let path = self.path(digest);
        match fs::remove_file(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(ImageError::path("remove", &path, e)),
            _ => Ok(()),
        }
    }
}

/// Whether the path still refers to this file: the previous writer may have completed and renamed it.
fn is_at(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(open), Ok(named)) => (open.dev(), open.ino()) == (named.dev(), named.ino()),
        _ => false,
    }
}

fn open_partial(path: &Path) -> Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)
        .map_err(|e| ImageError::path("create", path, e))
}

/// A blob being written.
pub struct BlobWriter<'a> {
    store: &'a ContentStore,
    file: File,
    path: PathBuf,
    expected: Option<Digest>,
    hasher: Hasher,
    offset: u64,
    /// The disk has been asked to sync the bytes up to this offset.
    begun: u64,
    keep: bool,
    room: DiskReserve,
}

impl<'a> BlobWriter<'a> {
    fn new(store: &'a ContentStore, file: File, path: PathBuf, expected: Option<Digest>) -> Result<Self> {
        Ok(Self {
            room: DiskReserve::at(&store.ingest)?,
            store,
            file,
            path,
            expected,
            hasher: Hasher::new(),
            offset: 0,
            begun: 0,
            keep: false,
        })
    }

    fn take_up(&mut self) -> Result<()> {
        let mut buffer = vec![0u8; 128 * 1024];
        loop {
            let n = self
                .file
                .read(&mut buffer)
                .map_err(|e| ImageError::path("read", &self.path, e))?;
            if n == 0 {
                return Ok(());
            }
            self.hasher.update(&buffer[..n]);
            self.offset += n as u64;
        }
    }

    /// Opens the file for reading while it is being written, and afterwards.
    pub fn reader(&self) -> Result<File> {
        File::open(&self.path).map_err(|e| ImageError::path("open", &self.path, e))
    }

    /// Bytes written so far, including those of an earlier attempt.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Discards what was written and starts again.
    pub fn restart(&mut self) -> Result<()> {
        self.file
            .set_len(0)
            .and_then(|()| self.file.rewind())
            .map_err(|e| ImageError::path("write", &self.path, e))?;
        self.hasher = Hasher::new();
        (self.offset, self.begun) = (0, 0);
        Ok(())
    }

    /// Stops writing and keeps the partial blob, so that a later attempt at the same digest can resume it.
    pub fn suspend(mut self) {
        self.keep = self.path.to_string_lossy().ends_with(PARTIAL);
    }

    /// Whether the bytes written so far have the expected digest.
    pub fn verify(&self) -> Result<()> {
        self.check(&self.hasher.clone().finish())
    }

    fn check(&self, digest: &Digest) -> Result<()> {
        match &self.expected {
            Some(expected) if expected != digest => Err(ImageError::archive(format!(
                "blob {expected} is damaged: its content has digest {digest}"
            ))),
            _ => Ok(()),
        }
    }

    /// Completes the blob, verifies it and syncs it to disk, but does not make it visible yet.
    pub fn finish(mut self) -> Result<FinishedBlob<'a>> {
        let digest = std::mem::take(&mut self.hasher).finish();
        self.check(&digest)?;
        self.file
            .sync_all()
            .map_err(|e| ImageError::path("sync", &self.path, e))?;
        Ok(FinishedBlob {
            writer: self,
            digest,
            synced: true,
        })
    }

    /// Completes the blob without waiting for the disk. It is synced before metadata that refers to it is written.
    pub(crate) fn finish_unsynced(mut self) -> Result<FinishedBlob<'a>> {
        let digest = std::mem::take(&mut self.hasher).finish();
        self.check(&digest)?;
        Ok(FinishedBlob {
            writer: self,
            digest,
            synced: false,
        })
    }
}

impl Write for BlobWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.room.take(bytes.len() as u64)?;
        let n = self.file.write(bytes)?;
        self.hasher.update(&bytes[..n]);
        self.offset += n as u64;
        let waiting = self.offset - self.begun;
        if waiting >= WRITEBACK {
            start_writeback(&self.file, self.begun, waiting);
            self.begun = self.offset;
        }
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for BlobWriter<'_> {
    fn drop(&mut self) {
        if !self.keep {
            creel_failure::remove_leftover(&self.path);
        }
    }
}

/// A complete blob that is not visible yet.
pub struct FinishedBlob<'a> {
    writer: BlobWriter<'a>,
    digest: Digest,
    synced: bool,
}

impl FinishedBlob<'_> {
    /// The blob's digest.
    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    /// Makes the blob visible. Returns its digest and size.
    pub fn publish(mut self) -> Result<(Digest, u64)> {
        let store = self.writer.store;
        let target = store.path(&self.digest);
        // An existing blob of another size is damaged and is replaced.
        if store.size(&self.digest) != Some(self.writer.offset) {
            fs::rename(&self.writer.path, &target).map_err(|e| ImageError::path("create", &target, e))?;
            self.writer.keep = true;
            match self.synced {
                true => fsync_dir(&store.blobs)?,
                false => store.unsynced.add(target),
            }
        }
        Ok((self.digest.clone(), self.writer.offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blob_is_verified_before_it_is_published() {
        let base = tempfile::tempdir().unwrap();
        let store = ContentStore::open(base.path()).unwrap();
        let wanted = Digest::of(b"hello");
        let mut writer = store.writer(Some(&wanted)).unwrap();
        writer.write_all(b"hellO").unwrap();
        assert_eq!(writer.finish().err().unwrap().kind(), ErrorKind::InvalidArchive);
        assert_eq!(store.size(&wanted), None);
        assert_eq!(store.put(b"hello").unwrap(), wanted);
        assert_eq!(store.put(b"hello").unwrap(), wanted);
        assert_eq!(store.read(&wanted, 5).unwrap(), b"hello");
        assert!(store.read(&wanted, 4).is_err());
        assert_eq!(store.list().unwrap(), std::slice::from_ref(&wanted));
        assert_eq!(
            fs::read_dir(base.path().join("content/ingest")).unwrap().count(),
            0
        );
        store.remove(&wanted).unwrap();
        store.remove(&wanted).unwrap();
        assert_eq!(store.reader(&wanted).err().unwrap().kind(), ErrorKind::NotFound);
    }

    #[test]
    fn interrupted_blob_write_is_resumed() {
        let base = tempfile::tempdir().unwrap();
        let wanted = Digest::of(b"hello");
        {
            let store = ContentStore::open(base.path()).unwrap();
            let mut writer = store.writer(Some(&wanted)).unwrap();
            writer.write_all(b"hel").unwrap();
            let mut other = store.writer(Some(&wanted)).unwrap();
            assert_eq!(other.offset(), 0);
            other.write_all(b"x").unwrap();
            drop(other);
            writer.suspend();
        }
        let store = ContentStore::open(base.path()).unwrap();
        let mut writer = store.writer(Some(&wanted)).unwrap();
        assert_eq!(writer.offset(), 3);
        writer.write_all(b"lo").unwrap();
        assert_eq!(writer.finish().unwrap().publish().unwrap(), (wanted, 5));
    }
}
