//! The behaviour of a node whose disk is full or almost full.

use raft::{Ready, StateRole};

use crate::error::Error;
use crate::node::Node;

/// The log engine allocates space in steps of this size, plus a little for a new file.
const ALLOCATION: u64 = 3 << 20;
/// The part of the reserve that is kept for elections and for writes in progress.
const MIN_RESERVE: u64 = 256 << 10;

impl Node {
    /// If the disk is almost full, transfers the leadership to a node that can write.
    pub(crate) fn check_disk(&mut self) {
        let disk = self.raw.store().disk();
        disk.refill_reserve();
        let is_low = disk
            .free_bytes()
            .is_some_and(|free| free < self.options.min_free_bytes);
        self.disk_full = is_low && disk.reserved_bytes() < MIN_RESERVE;
        self.offered_lead &= is_low;
        // If all disks are almost full, the leadership must settle on a node that still has a reserve.
        if !is_low
            || (self.offered_lead && !self.disk_full)
            || self.raw.raft.state != StateRole::Leader
            || self.raw.raft.lead_transferee.is_some()
        {
            return;
        }
        let own = self.options.id;
        let voters = self.status_voters();
        let best = self
            .raw
            .raft
            .prs()
            .iter()
            .filter(|(id, _)| **id != own && voters.contains(id) && self.active(**id))
            .max_by_key(|(_, p)| p.matched)
            .map(|(id, _)| *id);
        if let Some(best) = best {
            self.offered_lead = true;
            self.raw.transfer_leader(best);
        }
    }

    /// Whether there is space for the failed writes. Each attempt costs the log engine a file.
    pub(crate) fn has_free_space(&self, ready: &Ready) -> bool {
        let bytes: usize =
            ready.entries().iter().map(|e| e.data.len()).sum::<usize>() + ready.snapshot().data.len();
        let disk = self.raw.store().disk();
        disk.free_bytes()
            .is_none_or(|free| free + disk.reserved_bytes() > 2 * bytes as u64 + ALLOCATION)
    }

    pub(crate) fn full(&self) -> Error {
        Error::full(self.raw.store().disk().path())
    }
}
