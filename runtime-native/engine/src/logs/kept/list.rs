//! The kept logs in memory, and which of them has to go next.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::file::Head;

/// The most logs of a node: each takes about half a kilobyte of memory.
const MAX_LOGS: usize = 20_000;

/// How much is kept. Nothing, if one of them is zero.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub bytes: u64,
    /// From the removal of the container on.
    pub age: Duration,
}

/// A compressed log.
#[derive(Debug)]
pub struct Packed {
    /// That of its container.
    pub id: String,
    pub head: Head,
    /// On disk.
    pub bytes: u64,
    pub kept_at: SystemTime,
}

/// The logs of one service.
#[derive(Default)]
struct Share {
    bytes: u64,
    by_age: BTreeSet<(SystemTime, String)>,
}

/// Which limit a log is beyond.
#[derive(Debug, PartialEq, Eq)]
pub enum Excess {
    Age,
    Number,
    Bytes,
}

/// The compressed logs of a node.
#[derive(Default)]
pub struct List {
    logs: HashMap<String, Arc<Packed>>,
    /// By the service's name.
    shares: HashMap<String, Share>,
    bytes: u64,
}

impl List {
    /// Adds a log, or replaces the one with its id.
    pub fn insert(&mut self, log: Packed) {
        self.remove(&log.id);
        let name = log.head.origin.service_name.clone();
        let share = self.shares.entry(name).or_default();
        share.bytes += log.bytes;
        share.by_age.insert((log.kept_at, log.id.clone()));
        self.bytes += log.bytes;
        self.logs.insert(log.id.clone(), Arc::new(log));
    }

    /// Forgets a log.
    pub fn remove(&mut self, id: &str) {
        let Some(log) = self.logs.remove(id) else { return };
        self.bytes -= log.bytes;
        let name = &log.head.origin.service_name;
        if let Some(share) = self.shares.get_mut(name) {
            share.bytes -= log.bytes;
            share.by_age.remove(&(log.kept_at, log.id.clone()));
            if share.by_age.is_empty() {
                self.shares.remove(name);
            }
        }
    }

    /// Whether there is a log of this container.
    pub fn has(&self, id: &str) -> bool {
        self.logs.contains_key(id)
    }

    /// All logs, in no order.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Packed>> {
        self.logs.values()
    }

    /// The oldest log of the service that takes most room: so a service that writes much displaces only its own logs.
    pub fn next_to_evict(&self) -> Option<Arc<Packed>> {
        self.oldest_of(self.shares.values().max_by_key(|share| share.bytes)?)
    }

    /// A log that is beyond the limits.
    pub fn excess(&self, limits: Limits, now: SystemTime) -> Option<(Arc<Packed>, Excess)> {
        let oldest = self.oldest_of(self.shares.values().min_by_key(|share| share.by_age.first())?)?;
        if now.duration_since(oldest.kept_at).unwrap_or_default() >= limits.age {
            return Some((oldest, Excess::Age));
        }
        if self.logs.len() > MAX_LOGS {
            let longest = self.shares.values().max_by_key(|share| share.by_age.len())?;
            return Some((self.oldest_of(longest)?, Excess::Number));
        }
        let log = (self.bytes > limits.bytes).then(|| self.next_to_evict())??;
        Some((log, Excess::Bytes))
    }

    fn oldest_of(&self, share: &Share) -> Option<Arc<Packed>> {
        self.logs.get(&share.by_age.first()?.1).cloned()
    }
}
