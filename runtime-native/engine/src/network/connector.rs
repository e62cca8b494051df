//! Connects the sandboxes of starting containers in batches: those that arrive while one batch is set up form the next.

use std::sync::Arc;

use creel_net::{Connected, Endpoint, Host};
use tokio::sync::{mpsc, oneshot};

use crate::error::{EngineError, Result};
use crate::spawn::spawn;

/// The first sandbox of a batch waits for the last, a few milliseconds for each.
const BATCH: usize = 16;

/// The queue of sandboxes to connect.
pub struct Connector {
    queue: mpsc::UnboundedSender<(Vec<Endpoint>, oneshot::Sender<Connected>)>,
}

impl Connector {
    /// Starts the connector. The queue is bounded by the number of starts in progress.
    pub fn start(host: Arc<Host>) -> Self {
        let (queue, mut waiting) = mpsc::unbounded_channel::<(_, oneshot::Sender<_>)>();
        spawn(async move {
            let mut batch = Vec::with_capacity(BATCH);
            while waiting.recv_many(&mut batch, BATCH).await > 0 {
                let (sandboxes, replies): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
                let host = host.clone();
                let results = tokio::task::spawn_blocking(move || host.connect_all(sandboxes)).await;
                // After a panic, the callers see their channels close.
                for (reply, result) in replies.into_iter().zip(results.unwrap_or_default()) {
                    let _ = reply.send(result);
                }
            }
        });
        Self { queue }
    }

    /// Creates the endpoints of one sandbox.
    pub async fn connect(&self, endpoints: Vec<Endpoint>) -> Result<Connected> {
        let (reply, result) = oneshot::channel();
        let _ = self.queue.send((endpoints, reply));
        let ended = |_| EngineError::internal("connecting a sandbox ended unexpectedly");
        result.await.map_err(ended)
    }
}
