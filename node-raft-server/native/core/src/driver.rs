//! Runs a node on its own thread.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::command::Command;
use crate::error::{Code, Error, Result};
use crate::event::Event;
use crate::mailbox::Mailbox;
use crate::node::{Node, Options};

/// How long to wait for the next entry, which also carries the commit index, before a heartbeat sends it.
const COMMIT_DELAY: Duration = Duration::from_millis(3);

/// A running node.
pub struct Driver {
    mailbox: Mailbox,
    thread: Option<JoinHandle<()>>,
}

impl Driver {
    /// Opens a node and runs it. `sink` is called on the node's thread.
    pub fn start(options: Options, mut sink: impl FnMut(Vec<Event>) + Send + 'static) -> Result<Self> {
        let mailbox = Mailbox::default();
        let inbox = mailbox.clone();
        let (opened, outcome) = mpsc::sync_channel(1);
        let run = move || {
            // Opened on this thread, since raft-engine caches the last block it read per thread without distinguishing
            // engines: a thread must read one log only.
            let node = catch_unwind(AssertUnwindSafe(|| Node::open(options, Some(inbox.clone()))))
                .unwrap_or_else(|panic| Err(panicked("the Raft log could not be opened", &*panic)));
            match node {
                Err(error) => drop(opened.send(Err(error))),
                Ok(node) => {
                    drop(opened.send(Ok(())));
                    serve(node, &inbox, &mut sink);
                }
            }
        };
        let thread = std::thread::Builder::new()
            .name("raft".into())
            .spawn(run)
            .map_err(|e| Error::new(Code::Internal, e.to_string()))?;
        let driver = Driver {
            mailbox,
            thread: Some(thread),
        };
        let gone = Error::new(Code::Internal, "the Raft node's thread ended");
        outcome.recv().unwrap_or(Err(gone)).map(|()| driver)
    }

    /// The queue of the node's commands.
    pub fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }
}

fn serve(mut node: Node, inbox: &Mailbox, sink: &mut dyn FnMut(Vec<Event>)) {
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        let mut commands = Vec::new();
        loop {
            let stop = commands.iter().any(|c| matches!(c, Command::Stop));
            node.run(commands, sink);
            if stop {
                break;
            }
            commands = if node.has_unsent_commit() {
                inbox.take_within(COMMIT_DELAY)
            } else {
                inbox.take()
            };
            if commands.is_empty() {
                node.send_commit();
            }
        }
        node.close();
        node.flush(sink);
    }));
    // A panic in a library must not end the process.
    if let Err(panic) = outcome {
        sink(vec![Event::Fatal(panicked("the Raft node stopped", &*panic))]);
    }
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(node))) {
        sink(vec![Event::Fatal(panicked(
            "the Raft log could not be closed",
            &*panic,
        ))]);
    }
    sink(vec![Event::Stopped]);
}

pub(crate) fn panicked(what: &str, panic: &(dyn std::any::Any + Send)) -> Error {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("a panic")
        .trim_start_matches("called `Result::unwrap()` on an `Err` value: ");
    Error::new(Code::Internal, format!("{what}: {text}"))
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.mailbox.push(Command::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
