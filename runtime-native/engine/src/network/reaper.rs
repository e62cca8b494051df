//! Deletes sandboxes in batches in the background, because the kernel takes as long for one as for many.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use creel_net::Host;
use tokio::sync::{mpsc, oneshot};

use crate::spawn::spawn;
use crate::start_limiter::StartLimiter;

const BATCH: usize = 64;
/// How long a sandbox waits for others to be deleted with it. A deletion blocks all other changes of the kernel's
/// network configuration.
const BATCH_DELAY: Duration = Duration::from_millis(250);
/// How long deletions wait for containers that are starting, which need to change the network configuration.
const TIMEOUT: Duration = Duration::from_secs(1);

enum Command {
    Delete {
        sandbox: String,
        urgent: bool,
        then: Box<dyn FnOnce() + Send>,
    },
    Flush(oneshot::Sender<()>),
}

impl Command {
    fn may_wait(&self) -> bool {
        matches!(self, Self::Delete { urgent: false, .. })
    }
}

/// The queue of sandboxes to delete.
#[derive(Clone)]
pub struct Reaper {
    commands: mpsc::UnboundedSender<Command>,
}

impl Reaper {
    /// Starts the reaper. The queue is bounded by the number of containers on the node and of waiting callers.
    pub fn start(host: Arc<Host>, starts: Arc<StartLimiter>) -> Self {
        let (commands, mut queue) = mpsc::unbounded_channel();
        spawn(async move {
            let mut batch = Vec::with_capacity(BATCH);
            while queue.recv_many(&mut batch, BATCH).await > 0 {
                let mut batch_complete = pin!(async {
                    tokio::time::sleep(BATCH_DELAY).await;
                    starts.wait_idle(TIMEOUT).await;
                });
                while batch.iter().all(Command::may_wait) {
                    tokio::select! {
                        biased;
                        () = &mut batch_complete => break,
                        // A full batch skips the delay, but still lets starts go first.
                        () = starts.wait_idle(TIMEOUT), if batch.len() >= BATCH => break,
                        Some(command) = queue.recv() => batch.push(command),
                    }
                }
                let (mut ids, mut after, mut flushed) = (Vec::new(), Vec::new(), Vec::new());
                for command in batch.drain(..) {
                    match command {
                        Command::Delete { sandbox, then, .. } => {
                            ids.push(sandbox);
                            after.push(then);
                        }
                        Command::Flush(done) => flushed.push(done),
                    }
                }
                if !ids.is_empty() {
                    let host = host.clone();
                    let deleted = tokio::task::spawn_blocking(move || host.delete_sandboxes(&ids)).await;
                    if let Ok(Err(error)) = deleted {
                        tracing::warn!(%error, "cannot delete a sandbox");
                    }
                }
                after.into_iter().for_each(|then| then());
                flushed.into_iter().for_each(|done| {
                    let _ = done.send(());
                });
            }
        });
        Self { commands }
    }

    /// Deletes a sandbox, immediately if `urgent`, and then calls `then`.
    pub fn delete(&self, sandbox: String, urgent: bool, then: impl FnOnce() + Send + 'static) {
        let _ = self.commands.send(Command::Delete {
            sandbox,
            urgent,
            then: Box::new(then),
        });
    }

    /// Waits until all earlier commands are done.
    pub async fn flush(&self) {
        let (done, wait) = oneshot::channel();
        if self.commands.send(Command::Flush(done)).is_ok() {
            // If the thread has ended, there is nothing to wait for.
            let _ = wait.await;
        }
    }
}
