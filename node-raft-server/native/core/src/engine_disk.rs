//! The storage in production: raft-engine for the log and named values, and a file for each snapshot.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::eraftpb::Entry;
use raft_engine::env::FileSystem;
use raft_engine::{Command, Config, Engine, LogBatch, MessageExt, ReadableSize, RecoveryMode};

use crate::cipher::Cipher;
use crate::disk::{Batch, Disk};
use crate::error::{Error, Result};
use crate::log_check;
use crate::log_files::LogFiles;
use crate::reserve::{Reserve, space_at};
use crate::snapshot_file::{self, SnapshotHead};

const GROUP: u64 = 1;
const FILE_BYTES: u64 = 4 << 20;

struct EntryCodec;

impl MessageExt for EntryCodec {
    type Entry = Entry;
    fn index(entry: &Entry) -> u64 {
        entry.index
    }
}

/// A directory with a log in it.
pub struct EngineDisk<F: FileSystem = LogFiles> {
    dir: PathBuf,
    log_dir: PathBuf,
    engine: Engine<F>,
    cipher: Arc<Cipher>,
    reserve: Reserve,
}

impl EngineDisk {
    /// Opens the log in `dir` after checking its files, or creates an empty one. Reserves `reserve_bytes` for
    /// when the disk is full.
    pub fn open(dir: &Path, cipher: Arc<Cipher>, reserve_bytes: u64) -> Result<Self> {
        let disk = Self::open_on(LogFiles, FILE_BYTES, dir, cipher, reserve_bytes)?;
        log_check::make_durable(&disk.log_dir)?;
        Ok(disk)
    }
}

impl<F: FileSystem> EngineDisk<F> {
    pub(crate) fn open_on(
        files: F,
        file_bytes: u64,
        dir: &Path,
        cipher: Arc<Cipher>,
        reserve_bytes: u64,
    ) -> Result<Self> {
        let log_dir = dir.join("log");
        fs::create_dir_all(&log_dir).map_err(|e| Error::io(&log_dir, &e))?;
        let config = Config {
            dir: log_dir.to_string_lossy().into_owned(),
            recovery_mode: RecoveryMode::TolerateTailCorruption,
            recovery_threads: 2,
            batch_compression_threshold: ReadableSize::kb(if cipher.enabled() { 0 } else { 8 }),
            target_file_size: ReadableSize(file_bytes),
            purge_threshold: ReadableSize(2 * file_bytes),
            enable_log_recycle: false,
            ..Config::default()
        };
        let reserve = Reserve::new(dir, reserve_bytes);
        let files = Arc::new(files);
        let open = || {
            log_check::prepare(&log_dir)?;
            Engine::open_with_file_system(config.clone(), files.clone())
                .map_err(|e| Error::engine(&log_dir, &e))
        };
        let engine = reserve.with_room(0, open)?;
        Ok(EngineDisk {
            dir: dir.to_path_buf(),
            log_dir,
            engine,
            cipher,
            reserve,
        })
    }

    fn append(&self, batch: &Batch, sync: bool) -> Result<()> {
        let mut log = LogBatch::default();
        if let Some(index) = batch.drop_before {
            log.add_command(GROUP, Command::Compact { index });
        }
        self.checked(log.add_entries::<EntryCodec>(GROUP, batch.entries))?;
        for (key, value) in &batch.values {
            self.checked(log.put(GROUP, key.to_vec(), value.clone()))?;
        }
        self.checked(self.engine.write(&mut log, sync)).map(|_| ())
    }

    fn checked<T>(&self, result: raft_engine::Result<T>) -> Result<T> {
        result.map_err(|e| Error::engine(&self.log_dir, &e))
    }
}

impl<F: FileSystem> Disk for EngineDisk<F> {
    fn path(&self) -> &Path {
        &self.log_dir
    }

    fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.engine.get(GROUP, key)
    }

    fn bounds(&self) -> Option<(u64, u64)> {
        Some((self.engine.first_index(GROUP)?, self.engine.last_index(GROUP)?))
    }

    fn entry(&self, index: u64) -> Result<Option<Entry>> {
        self.checked(self.engine.get_entry::<EntryCodec>(GROUP, index))
    }

    fn entries(&self, low: u64, high: u64, max: usize) -> Result<Vec<Entry>> {
        let mut found = Vec::new();
        self.checked(
            self.engine
                .fetch_entries_to::<EntryCodec>(GROUP, low, high, Some(max), &mut found),
        )?;
        Ok(found)
    }

    fn write(&self, batch: Batch, sync: bool) -> Result<()> {
        let bytes: usize = batch.entries.iter().map(|entry| entry.data.len()).sum();
        self.reserve.with_room(bytes as u64, || self.append(&batch, sync))
    }

    fn write_snapshot(&self, head: &SnapshotHead, data: &[u8]) -> Result<()> {
        let write = || snapshot_file::write(&self.dir, head, data, &self.cipher);
        self.reserve.with_room(data.len() as u64, write)
    }

    fn read_snapshot(&self, index: u64) -> Result<(SnapshotHead, Vec<u8>)> {
        snapshot_file::read(&snapshot_file::path(&self.dir, index), index, &self.cipher)
    }

    fn sweep_snapshots(&self, index: u64, older: usize) {
        snapshot_file::sweep(&self.dir, index, older);
    }

    fn purge(&self) {
        // Failures are ignored, since the next call retries.
        let _ = self.engine.purge_expired_files();
    }

    fn free_bytes(&self) -> Option<u64> {
        space_at(&self.dir).map(|(free, _)| free)
    }

    fn reserved_bytes(&self) -> u64 {
        self.reserve.bytes()
    }

    fn refill_reserve(&self) {
        self.reserve.refill();
    }
}
