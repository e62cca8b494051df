//! The storage of a log as a trait: files in production, memory in simulations.

use std::path::Path;

use raft::eraftpb::Entry;

use crate::error::Result;
use crate::snapshot_file::SnapshotHead;

/// An atomic write.
#[derive(Default)]
pub struct Batch<'a> {
    /// Entries before this index are removed first.
    pub drop_before: Option<u64>,
    /// Replaces existing entries from the first one's index on.
    pub entries: &'a [Entry],
    pub values: Vec<(&'static [u8], Vec<u8>)>,
}

/// Stores the log's entries, some named values and the latest snapshots.
pub trait Disk: Send + Sync {
    /// The name of the storage in errors.
    fn path(&self) -> &Path;
    fn value(&self, key: &[u8]) -> Option<Vec<u8>>;
    /// Indexes of the first and the last entry.
    fn bounds(&self) -> Option<(u64, u64)>;
    fn entry(&self, index: u64) -> Result<Option<Entry>>;
    /// Entries `low..high`, at least one, at most about `max` bytes.
    fn entries(&self, low: u64, high: u64, max: usize) -> Result<Vec<Entry>>;
    /// With `sync`, returns when this write and all earlier ones are durable.
    fn write(&self, batch: Batch, sync: bool) -> Result<()>;
    /// Returns when the snapshot is durable.
    fn write_snapshot(&self, head: &SnapshotHead, data: &[u8]) -> Result<()>;
    fn read_snapshot(&self, index: u64) -> Result<(SnapshotHead, Vec<u8>)>;
    /// Removes other snapshots, except for the latest `older` ones before that index, and leftovers of
    /// interrupted writes.
    fn sweep_snapshots(&self, index: u64, older: usize);
    /// Frees the space of removed entries.
    fn purge(&self);
    /// None if unknown.
    fn free_bytes(&self) -> Option<u64>;
    /// The disk space that is reserved for writes when the disk is full.
    fn reserved_bytes(&self) -> u64 {
        0
    }
    /// Refills the reserve if there is enough free space.
    fn refill_reserve(&self) {}
}
