//! The bounded queue of a node's commands.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::command::Command;

/// Maximum number of commands between two writes of the log.
const BATCH: usize = 4096;
/// Maximum number of queued messages from other nodes; Raft retries dropped ones.
const MAX_MESSAGES: usize = 8192;
const MAX_MESSAGE_BYTES: usize = 1 << 30;
/// Maximum number of queued ticks, so that ticks missed during a slow write are not all replayed.
const MAX_TICKS: usize = 5;

#[derive(Default)]
struct Queue {
    commands: std::collections::VecDeque<Command>,
    messages: usize,
    message_bytes: usize,
    ticks: usize,
}

/// The queue of a node's commands.
#[derive(Clone, Default)]
pub struct Mailbox(Arc<(Mutex<Queue>, Condvar)>);

impl Mailbox {
    /// Queues a command; false if it was dropped.
    pub fn push(&self, command: Command) -> bool {
        let (lock, wake) = &*self.0;
        let mut queue = lock.lock().unwrap_or_else(PoisonError::into_inner);
        match &command {
            Command::Tick if queue.ticks >= MAX_TICKS => return false,
            Command::Tick => queue.ticks += 1,
            Command::Heartbeat if queue.commands.iter().any(|c| matches!(c, Command::Heartbeat)) => {
                return false;
            }
            Command::Receive { message, .. } => {
                if queue.messages >= MAX_MESSAGES || queue.message_bytes + message.len() > MAX_MESSAGE_BYTES {
                    return false;
                }
                queue.messages += 1;
                queue.message_bytes += message.len();
            }
            _ => {}
        }
        queue.commands.push_back(command);
        wake.notify_one();
        true
    }

    /// Waits for the next commands.
    pub(crate) fn take(&self) -> Vec<Command> {
        let (lock, wake) = &*self.0;
        let mut queue = lock.lock().unwrap_or_else(PoisonError::into_inner);
        while queue.commands.is_empty() {
            queue = wake.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
        queue.take()
    }

    /// The next commands; none if there were none within that time.
    pub(crate) fn take_within(&self, time: Duration) -> Vec<Command> {
        let (lock, wake) = &*self.0;
        let queue = lock.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut queue, _) = wake
            .wait_timeout_while(queue, time, |queue| queue.commands.is_empty())
            .unwrap_or_else(PoisonError::into_inner);
        queue.take()
    }

    /// The queued commands, without waiting.
    pub(crate) fn take_now(&self) -> Vec<Command> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Queue {
    fn take(&mut self) -> Vec<Command> {
        let count = self.commands.len().min(BATCH);
        let taken: Vec<Command> = self.commands.drain(..count).collect();
        for command in &taken {
            match command {
                Command::Tick => self.ticks -= 1,
                Command::Receive { message, .. } => {
                    self.messages -= 1;
                    self.message_bytes -= message.len();
                }
                _ => {}
            }
        }
        taken
    }
}
