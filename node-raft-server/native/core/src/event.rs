//! Events of a node.

use crate::error::Error;
use crate::members::Peer;
use crate::status::Status;

/// An item of the committed stream, in the order of the log.
#[derive(Debug, Clone)]
pub enum Committed {
    Entry {
        index: u64,
        term: u64,
        data: Vec<u8>,
    },
    Membership {
        index: u64,
        voters: Vec<u64>,
        learners: Vec<u64>,
        peers: Vec<Peer>,
    },
    /// Replaces the state machine's state.
    Snapshot {
        index: u64,
        term: u64,
        data: Vec<u8>,
    },
}

impl Committed {
    /// The item's size in the stream's window.
    pub fn bytes(&self) -> usize {
        match self {
            Committed::Entry { data, .. } | Committed::Snapshot { data, .. } => data.len() + 64,
            Committed::Membership { .. } => 64,
        }
    }
}

/// An event.
#[derive(Debug)]
pub enum Event {
    /// A message for another node; `address` is empty if this node does not know it.
    Send {
        to: u64,
        address: String,
        message: Vec<u8>,
        snapshot: bool,
    },
    Committed(Committed),
    /// The committed stream was emitted up to that index; entries without content have no other event.
    Reached {
        index: u64,
    },
    /// A proposal or change is committed at that index, or another command has finished.
    Done {
        id: u64,
        index: u64,
    },
    /// A linearizable read may return once that index is applied.
    ReadReady {
        id: u64,
        index: u64,
    },
    Failed {
        id: u64,
        error: Error,
    },
    Status {
        status: Box<Status>,
        /// Whether voters, learners or addresses have changed since the previous status.
        members_changed: bool,
    },
    /// The duration of a synced write, if it or one of the last few was slow.
    Wrote {
        ms: u32,
    },
    /// A log message from raft-rs.
    Log {
        text: String,
        is_warning: bool,
    },
    /// The node has stopped because of a disk failure.
    Fatal(Error),
    Stopped,
}
