//! A durable Raft node based on raft-rs (consensus) and raft-engine (log), on its own thread.
//!
//! [`Node`] implements it without threads: it receives commands and emits events. [`Driver`] runs a node on a thread,
//! [`Stepped`] on the caller's thread.

mod appends;
mod cache;
mod cipher;
mod command;
mod delivery;
mod disk;
mod driver;
mod engine_disk;
mod error;
mod event;
mod free_space;
mod library_log;
mod log_check;
mod log_files;
mod mailbox;
mod members;
mod memory_disk;
mod node;
mod pending;
mod propose;
mod raft_storage;
mod ready;
mod reserve;
mod snapshot_file;
mod snapshots;
mod sole_member;
mod status;
mod stepped;
mod storage;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use command::{Change, Command};
pub use driver::Driver;
pub use error::{Code, Error, Result};
pub use event::{Committed, Event};
pub use mailbox::Mailbox;
pub use members::Peer;
pub use memory_disk::MemoryDisk;
pub use node::{Node, Options, StorageLocation};
pub use status::{Group, Progress, Role, Status};
pub use stepped::{Flush, Stepped};
pub use storage::Start;
