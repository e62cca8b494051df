//! A queue of progress messages for a client that may be slower than the operation.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use creel_distribution::{Line, Progress};
use tokio::sync::{Notify, mpsc};

use crate::error::Result;
use crate::progress::{ProgressSender, ProgressStream, message};
use crate::proto::{ProgressLine, PushedImage, progress::Kind};
use crate::spawn::spawn;

/// The maximum number of messages that wait to be sent.
const QUEUE: usize = 32;

/// Runs a pull or push and sends its progress, until it ends or the client disconnects.
pub fn transfer<F>(work: impl FnOnce(Arc<ProgressQueue>) -> F + Send + 'static) -> ProgressStream
where
    F: Future<Output = Result<Kind>> + Send + 'static,
{
    let (sender, receiver) = mpsc::channel(QUEUE);
    spawn(async move {
        let lines = Arc::new(ProgressQueue::default());
        let working = async {
            let result = work(Arc::clone(&lines)).await;
            lines.close();
            result
        };
        let result = tokio::select! {
            (result, ()) = async { tokio::join!(working, lines.send(&sender)) } => result,
            () = sender.closed() => return,
        };
        match result {
            Ok(done) => drop(sender.send(message(done)).await),
            Err(error) => drop(sender.send(Err(error.into())).await),
        }
    });
    receiver
}

/// The queue of one client. A new byte count replaces the layer's last one; state changes are never dropped.
#[derive(Default)]
pub struct ProgressQueue {
    queue: Mutex<Queue>,
    changed: Notify,
}

#[derive(Default)]
struct Queue {
    messages: VecDeque<Kind>,
    closed: bool,
}

impl ProgressQueue {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The sending side of the queue.
    pub fn progress(self: &Arc<Self>) -> Progress {
        let lines = Arc::clone(self);
        Progress::new(move |line| lines.push(line))
    }

    /// Adds a line.
    pub fn push(&self, line: Line) {
        let line = to_message(line);
        let mut queue = self.lock();
        let of_layer = queue.messages.iter_mut().rev().find_map(|message| match message {
            Kind::Line(old) if old.id == line.id => Some(old),
            _ => None,
        });
        match of_layer.filter(|old| line.total > 0 && old.status == line.status) {
            Some(old) => *old = line,
            None => queue.messages.push_back(Kind::Line(line)),
        }
        drop(queue);
        self.changed.notify_one();
    }

    /// Reports that a tag was pushed.
    pub fn pushed(&self, image: PushedImage) {
        self.lock().messages.push_back(Kind::Pushed(image));
        self.changed.notify_one();
    }

    /// Closes the queue.
    pub fn close(&self) {
        self.lock().closed = true;
        self.changed.notify_one();
    }

    /// Sends the messages until the queue is closed, or the client disconnects.
    pub async fn send(&self, client: &ProgressSender) {
        loop {
            let (next, closed) = {
                let mut queue = self.lock();
                (queue.messages.pop_front(), queue.closed)
            };
            match next {
                Some(next) => {
                    if client.send(message(next)).await.is_err() {
                        return;
                    }
                }
                None if closed => return,
                None => self.changed.notified().await,
            }
        }
    }
}

fn to_message(line: Line) -> ProgressLine {
    ProgressLine {
        stream: String::new(),
        id: line.id,
        status: line.status,
        current: line.current as i64,
        total: line.total as i64,
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    fn line(id: &str, status: &str, current: u64, total: u64) -> Line {
        Line {
            id: id.into(),
            status: status.into(),
            current,
            total,
        }
    }

    #[tokio::test]
    async fn progress_is_coalesced_for_a_slow_client_without_losing_states() {
        let lines = ProgressQueue::default();
        for id in ["a", "b"] {
            lines.push(line(id, "Pulling fs layer", 0, 0));
        }
        for count in 1..=1000 {
            for id in ["a", "b"] {
                lines.push(line(id, "Downloading", count, 1000));
            }
        }
        lines.push(line("a", "Pull complete", 0, 0));
        lines.close();
        let (sender, mut receiver) = mpsc::channel(100);
        lines.send(&sender).await;
        drop(sender);
        let mut received = Vec::new();
        while let Some(Ok(progress)) = receiver.recv().await {
            let Some(Kind::Line(line)) = progress.kind else {
                panic!("a line")
            };
            received.push(format!("{} {} {}", line.id, line.status, line.current));
        }
        assert_eq!(
            received,
            [
                "a Pulling fs layer 0",
                "b Pulling fs layer 0",
                "a Downloading 1000",
                "b Downloading 1000",
                "a Pull complete 0"
            ]
        );
    }
}
