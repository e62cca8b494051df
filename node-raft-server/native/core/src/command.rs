//! Commands for a node.

use crate::error::Result;
use crate::members::Peer;

/// A membership change.
#[derive(Clone, Debug)]
pub enum Change {
    /// Adds a member that receives the log but has no vote, or changes a learner's address.
    AddLearner(Peer),
    /// Makes a node a voter, or changes a voter's address.
    AddVoter(Peer),
    /// Removes a member.
    Remove(u64),
}

/// A command; the event with its result has the same `id`.
#[derive(Debug)]
pub enum Command {
    Tick,
    /// Makes a leader send heartbeats without waiting for a tick.
    Heartbeat,
    Propose {
        id: u64,
        data: Vec<u8>,
    },
    Change {
        id: u64,
        change: Change,
    },
    ReadIndex {
        id: u64,
    },
    TransferLeader {
        id: u64,
        to: u64,
    },
    Campaign,
    Receive {
        from: u64,
        message: Vec<u8>,
    },
    Unreachable {
        peer: u64,
    },
    SnapshotSent {
        peer: u64,
        ok: bool,
    },
    /// Acknowledges that the consumer has received `bytes` of the committed stream.
    Consumed {
        bytes: usize,
    },
    Snapshot {
        id: u64,
        index: u64,
        data: Vec<u8>,
        /// Number of earlier snapshots to keep.
        keep_old: usize,
    },
    /// Sent by the thread that writes a snapshot's file.
    SnapshotWritten {
        id: u64,
        index: u64,
        result: Result<()>,
    },
    Stop,
}
