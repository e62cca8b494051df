//! A node that runs on the caller's thread, with an in-memory disk, for simulations.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::command::Command;
use crate::driver::panicked;
use crate::error::{Code, Error, Result};
use crate::event::Event;
use crate::mailbox::Mailbox;
use crate::memory_disk::MemoryDisk;
use crate::node::{Node, Options, StorageLocation};

/// Events of a run that are delivered together.
pub struct Flush {
    pub events: Vec<Event>,
    /// Number of synced writes that must be durable before these events are delivered.
    pub syncs: usize,
}

/// A node with its command queue.
pub struct Stepped {
    node: Option<Node>,
    mailbox: Mailbox,
    disk: MemoryDisk,
}

impl Stepped {
    /// Opens a node on an in-memory disk.
    pub fn open(options: Options) -> Result<Self> {
        let StorageLocation::Memory(disk) = &options.storage else {
            let text = "a node that is stepped is in memory";
            return Err(Error::new(Code::InvalidParameter, text));
        };
        let disk = disk.clone();
        Ok(Stepped {
            node: Some(Node::open(options, None)?),
            mailbox: Mailbox::default(),
            disk,
        })
    }

    /// The queue of the node's commands.
    pub fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }

    /// Executes the queued commands. Their writes only become durable when they are settled.
    pub fn run(&mut self) -> Vec<Flush> {
        let mut flushes = Vec::new();
        let Some(node) = &mut self.node else {
            return flushes;
        };
        let commands = self.mailbox.take_now();
        let stop = commands.iter().any(|c| matches!(c, Command::Stop));
        let disk = &self.disk;
        let mut flush = |events| {
            flushes.push(Flush {
                events,
                syncs: disk.syncing(),
            })
        };
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            node.run(commands, &mut flush);
            if stop {
                node.close();
                node.flush(&mut flush);
            }
        }));
        if let Err(panic) = &outcome {
            flush(vec![Event::Fatal(panicked("the Raft node stopped", &**panic))]);
        }
        if stop || outcome.is_err() {
            self.node = None;
            flush(vec![Event::Stopped]);
        }
        flushes
    }
}
