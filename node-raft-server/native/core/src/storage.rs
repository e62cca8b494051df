//! A node's durable state: which parts of the log and the hard state are stored, and in which writes.

use std::path::Path;
use std::sync::Arc;

use protobuf::Message;
use raft::Storage;
use raft::eraftpb::{ConfState, Entry, HardState, SnapshotMetadata};

use crate::cache::EntryCache;
use crate::cipher::Cipher;
use crate::disk::{Batch, Disk};
use crate::engine_disk::EngineDisk;
use crate::error::{Code, Error, Result};
use crate::members::{Members, Peer};
use crate::snapshot_file::SnapshotHead;

const FORMAT: u32 = 1;
pub(crate) const KEY_IDENTITY: &[u8] = b"identity";
const KEY_HARD_STATE: &[u8] = b"hard_state";
const KEY_SNAPSHOT: &[u8] = b"snapshot";
const KEY_TRUNCATED: &[u8] = b"truncated";
const CACHE_BYTES: usize = 16 << 20;
/// Maximum size of the log tail that is retained before a snapshot.
const TAIL_BYTES: usize = 4 << 20;
const KEY_PROOF: &[u8] = b"creel";
/// A new group starts with an empty snapshot at this index, from which joining nodes get the members.
pub const FIRST_INDEX: u64 = 1;

/// The log, the hard state and the latest snapshot of a node.
pub struct LogStorage {
    pub(crate) disk: Arc<dyn Disk>,
    cipher: Arc<Cipher>,
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: SnapshotHead,
    /// Index and term of the entry before the first stored one.
    pub(crate) truncated: (u64, u64),
    pub(crate) last_index: u64,
    pub(crate) cache: EntryCache,
    /// Number of snapshots to keep before the latest one; unknown after a start.
    pub(crate) keep_old: usize,
}

/// How a directory without a log is initialized.
pub enum Start {
    /// As a member of a new group.
    Bootstrap(Vec<Peer>),
    /// As a member of a new group, whose log begins with a snapshot of the state machine: at that index, with that data.
    Restore(Vec<Peer>, u64, Vec<u8>),
    /// As a node that joins an existing group.
    Join(Vec<Peer>),
    /// It is not initialized: a missing log is an error.
    Existing,
}

impl LogStorage {
    /// Opens the log in `dir`, or creates one.
    pub fn open(
        dir: &Path,
        id: u64,
        start: &Start,
        key: Option<&[u8; 32]>,
        reserve_bytes: u64,
    ) -> Result<Self> {
        let cipher = Arc::new(Cipher::new(key));
        let disk = EngineDisk::open(dir, cipher.clone(), reserve_bytes)?;
        Self::on(Arc::new(disk), cipher, id, start)
    }

    /// Opens the log on that disk, or creates one.
    pub fn on(disk: Arc<dyn Disk>, cipher: Arc<Cipher>, id: u64, start: &Start) -> Result<Self> {
        let mut storage = LogStorage {
            disk,
            cipher,
            hard_state: HardState::default(),
            snapshot: SnapshotHead::default(),
            truncated: (0, 0),
            last_index: 0,
            cache: EntryCache::new(CACHE_BYTES),
            keep_old: usize::MAX,
        };
        match storage.disk.value(KEY_IDENTITY) {
            Some(identity) => {
                storage.check_identity(&identity, id)?;
                storage.load()?;
            }
            None => storage.initialize(id, start)?,
        }
        storage
            .disk
            .sweep_snapshots(storage.snapshot.metadata.index, storage.keep_old);
        Ok(storage)
    }

    fn initialize(&mut self, id: u64, start: &Start) -> Result<()> {
        let mut batch = Batch::default();
        batch.values.push((KEY_IDENTITY, self.identity(id)));
        match start {
            Start::Existing => {
                return Err(Error::new(
                    Code::InvalidParameter,
                    format!(
                        "{} contains no Raft log, and neither bootstrap nor join was requested",
                        self.disk.path().display()
                    ),
                ));
            }
            Start::Join(_) => {}
            Start::Bootstrap(peers) => self.begin_group(id, peers, FIRST_INDEX, &mut batch)?,
            Start::Restore(peers, index, data) => {
                let index = (*index).max(FIRST_INDEX + 1);
                self.begin_group(id, peers, index, &mut batch)?;
                self.disk.write_snapshot(&self.snapshot, data)?;
            }
        }
        self.disk.write(batch, true)
    }

    /// The state of a new group whose log begins with a snapshot at `index`.
    fn begin_group(&mut self, id: u64, peers: &[Peer], index: u64, batch: &mut Batch) -> Result<()> {
        if !peers.iter().any(|p| p.id == id) {
            return Err(Error::new(
                Code::InvalidParameter,
                "the first members of a new group must include this node",
            ));
        }
        let mut metadata = SnapshotMetadata {
            index,
            term: 1,
            ..SnapshotMetadata::default()
        };
        metadata.set_conf_state(ConfState::from((peers.iter().map(|p| p.id), [])));
        self.snapshot = SnapshotHead {
            metadata,
            members: Members::of(peers),
        };
        self.hard_state.term = 1;
        self.hard_state.commit = index;
        self.truncated = (index, 1);
        self.last_index = index;
        self.put_state(batch);
        Ok(())
    }

    fn load(&mut self) -> Result<()> {
        let broken = |what: &str| Error::damaged(self.disk.path(), what);
        if let Some(bytes) = self.disk.value(KEY_HARD_STATE) {
            self.hard_state = HardState::parse_from_bytes(&bytes).map_err(|_| broken("the hard state"))?;
        }
        if let Some(bytes) = self.disk.value(KEY_SNAPSHOT) {
            self.snapshot = SnapshotHead::decode(&bytes).ok_or_else(|| broken("the snapshot's state"))?;
        }
        if let Some(bytes) = self.disk.value(KEY_TRUNCATED) {
            let bytes: [u8; 16] = bytes.try_into().map_err(|_| broken("the log's start"))?;
            let (index, term) = bytes.split_at(8);
            self.truncated = (
                u64::from_le_bytes(index.try_into().expect("8 bytes")),
                u64::from_le_bytes(term.try_into().expect("8 bytes")),
            );
        }
        let bounds = self.disk.bounds();
        if bounds.is_some_and(|(first, _)| first != self.truncated.0 + 1) {
            return Err(broken("entries at its start are missing"));
        }
        self.last_index = bounds.map_or(self.truncated.0, |(_, last)| last);
        let needed = self.hard_state.commit.max(self.snapshot.metadata.index);
        if self.last_index < needed {
            return Err(broken(&format!(
                "it ends at entry {}, but {needed} was committed",
                self.last_index
            )));
        }
        if self.snapshot.metadata.index > FIRST_INDEX {
            self.read_snapshot()?;
        }
        Ok(())
    }

    fn identity(&self, id: u64) -> Vec<u8> {
        let mut out = FORMAT.to_le_bytes().to_vec();
        out.extend_from_slice(&id.to_le_bytes());
        out.push(self.cipher.enabled().into());
        out.extend_from_slice(&self.cipher.seal(KEY_IDENTITY, KEY_PROOF));
        out
    }

    fn check_identity(&self, found: &[u8], id: u64) -> Result<()> {
        let (Some(format), Some(own), Some(encrypted), Some(proof)) =
            (found.get(..4), found.get(4..12), found.get(12), found.get(13..))
        else {
            return Err(Error::damaged(self.disk.path(), "the node's identity"));
        };
        let format = u32::from_le_bytes(format.try_into().expect("4 bytes"));
        if format > FORMAT {
            return Err(Error::new(
                Code::DataFormatNewer,
                format!(
                    "{} was written by a newer Creel (format {format}; this one knows {FORMAT})",
                    self.disk.path().display()
                ),
            ));
        }
        let own = u64::from_le_bytes(own.try_into().expect("8 bytes"));
        if own != id {
            return Err(Error::new(
                Code::InvalidParameter,
                format!(
                    "{} is the log of node {own}, not of node {id}",
                    self.disk.path().display()
                ),
            ));
        }
        let encrypted = *encrypted == 1;
        if encrypted != self.cipher.enabled()
            || self.cipher.open(KEY_IDENTITY, proof).as_deref() != Some(KEY_PROOF)
        {
            let text = if encrypted {
                "is encrypted with another key"
            } else {
                "is not encrypted, but a key was given"
            };
            return Err(Error::new(
                Code::InvalidParameter,
                format!("{} {text}", self.disk.path().display()),
            ));
        }
        Ok(())
    }

    /// Stores entries and the hard state. Existing entries from the first new index on are replaced.
    pub fn append(&mut self, entries: &[Entry], hard_state: Option<&HardState>, sync: bool) -> Result<()> {
        let sealed = self.seal_entries(entries);
        let state = hard_state.unwrap_or(&self.hard_state);
        let batch = Batch {
            drop_before: None,
            entries: sealed.as_deref().unwrap_or(entries),
            values: vec![(KEY_HARD_STATE, bytes_of(state))],
        };
        self.disk.write(batch, sync)?;
        if let Some(state) = hard_state {
            self.hard_state = state.clone();
        }
        if let Some(last) = entries.last() {
            self.last_index = last.index;
            self.cache.append(entries);
        }
        Ok(())
    }

    /// Sets the commit index. It is stored with the next write; after a crash, the node receives it again.
    pub fn set_commit(&mut self, index: u64) {
        self.hard_state.commit = index;
    }

    /// Stores the current state, including the commit index.
    pub fn write_state(&mut self, sync: bool) -> Result<()> {
        self.append(&[], None, sync)
    }

    /// Installs a leader's snapshot: first the file, then one write that restarts the log after it.
    pub fn install(&mut self, head: SnapshotHead, data: &[u8], hard_state: &HardState) -> Result<()> {
        let index = head.metadata.index;
        if index > FIRST_INDEX {
            self.disk.write_snapshot(&head, data)?;
        }
        let mut batch = Batch {
            drop_before: Some(self.last_index + 1),
            ..Batch::default()
        };
        let before = (self.truncated, self.snapshot.clone(), self.hard_state.clone());
        self.truncated = (index, head.metadata.term);
        self.snapshot = head;
        self.hard_state = hard_state.clone();
        self.put_state(&mut batch);
        if let Err(e) = self.disk.write(batch, true) {
            (self.truncated, self.snapshot, self.hard_state) = before;
            return Err(e);
        }
        self.last_index = index;
        self.cache.clear();
        self.disk.sweep_snapshots(index, self.keep_old);
        Ok(())
    }

    /// Records a snapshot whose file is written, and removes the log before it except for at most `tail` entries.
    pub fn compact(&mut self, head: SnapshotHead, tail: u64) -> Result<()> {
        let index = head.metadata.index;
        let cut = self.index_before_tail(index, tail)?;
        let term = self
            .term(cut)
            .map_err(|e| Error::new(Code::Internal, e.to_string()))?;
        let mut batch = Batch::default();
        let before = (self.truncated, self.snapshot.clone());
        self.truncated = (cut, term);
        self.snapshot = head;
        if cut > before.0.0 {
            batch.drop_before = Some(cut + 1);
        }
        self.put_state(&mut batch);
        if let Err(e) = self.disk.write(batch, true) {
            (self.truncated, self.snapshot) = before;
            return Err(e);
        }
        self.disk.sweep_snapshots(index, self.keep_old);
        Ok(())
    }

    /// The index before the entries up to `last` that fit both `count` and [`TAIL_BYTES`].
    fn index_before_tail(&self, last: u64, count: u64) -> Result<u64> {
        let lowest = last.saturating_sub(count).max(self.truncated.0);
        let mut bytes = 0;
        for index in (lowest + 1..=last).rev() {
            let found = self.read(index, index + 1, u64::MAX)?;
            bytes += found.first().map_or(0, |entry| entry.data.len());
            if bytes > TAIL_BYTES {
                return Ok(index);
            }
        }
        Ok(lowest)
    }

    /// Reads and verifies the latest snapshot's data; empty for the initial snapshot.
    pub fn read_snapshot(&self) -> Result<Vec<u8>> {
        let index = self.snapshot.metadata.index;
        if index <= FIRST_INDEX {
            return Ok(Vec::new());
        }
        let (head, data) = self.disk.read_snapshot(index)?;
        if head != self.snapshot {
            return Err(Error::damaged(
                self.disk.path(),
                "snapshot and log do not belong together",
            ));
        }
        Ok(data)
    }

    /// The latest snapshot's index, term and members.
    pub fn head(&self) -> &SnapshotHead {
        &self.snapshot
    }

    /// The stored hard state.
    pub fn hard_state(&self) -> &HardState {
        &self.hard_state
    }

    /// The disk, to which another thread may write a snapshot.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.disk.clone()
    }

    fn seal_entries(&self, entries: &[Entry]) -> Option<Vec<Entry>> {
        if !self.cipher.enabled() {
            return None;
        }
        let seal = |entry: &Entry| {
            let mut sealed = entry.clone();
            sealed.data = self.cipher.seal(&associated_data(entry), &entry.data).into();
            sealed.context = self.cipher.seal(&associated_data(entry), &entry.context).into();
            sealed
        };
        Some(entries.iter().map(seal).collect())
    }

    fn open_entry(&self, mut entry: Entry) -> Result<Entry> {
        if self.cipher.enabled() {
            let associated_data = associated_data(&entry);
            let broken = || {
                Error::damaged(
                    self.disk.path(),
                    format!("entry {} cannot be decrypted", entry.index),
                )
            };
            entry.data = self
                .cipher
                .open(&associated_data, &entry.data)
                .ok_or_else(broken)?
                .into();
            entry.context = self
                .cipher
                .open(&associated_data, &entry.context)
                .ok_or_else(broken)?
                .into();
        }
        Ok(entry)
    }

    /// Entries `low..high` from memory or disk, at least one, at most about `max` bytes.
    pub fn read(&self, low: u64, high: u64, max: u64) -> Result<Vec<Entry>> {
        if let Some(found) = self.cache.range(low, high, max) {
            return Ok(found);
        }
        let max = usize::try_from(max).unwrap_or(usize::MAX);
        let found = self.disk.entries(low, high, max)?;
        found.into_iter().map(|e| self.open_entry(e)).collect()
    }

    fn put_state(&self, batch: &mut Batch) {
        let (index, term) = self.truncated;
        let truncated = [index.to_le_bytes(), term.to_le_bytes()].concat();
        batch.values.extend([
            (KEY_TRUNCATED, truncated),
            (KEY_SNAPSHOT, self.snapshot.encode()),
            (KEY_HARD_STATE, bytes_of(&self.hard_state)),
        ]);
    }
}

fn bytes_of(message: &impl Message) -> Vec<u8> {
    message.write_to_bytes().expect("messages encode")
}

fn associated_data(entry: &Entry) -> [u8; 17] {
    let mut associated_data = [b'e'; 17];
    associated_data[1..9].copy_from_slice(&entry.index.to_le_bytes());
    associated_data[9..].copy_from_slice(&entry.term.to_le_bytes());
    associated_data
}
