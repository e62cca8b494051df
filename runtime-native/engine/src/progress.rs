//! Operations that transfer data over a one-time socket and report progress.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::blocking::TransferThread;
use crate::error::{EngineError, Result};
use crate::proto::{Progress, ProgressDone, ProgressLine, progress::Kind};
use crate::spawn::spawn;
use crate::stream_socket::StreamSockets;
use crate::stream_socket::client::BlockingStream;

/// Where a caller reads the progress from.
pub type ProgressStream = mpsc::Receiver<std::result::Result<Progress, tonic::Status>>;
pub(crate) type ProgressSender = mpsc::Sender<std::result::Result<Progress, tonic::Status>>;

/// Progress messages are dropped, not waited for, if the caller reads too slowly.
const QUEUE: usize = 128;

pub(crate) fn message(kind: Kind) -> std::result::Result<Progress, tonic::Status> {
    Ok(Progress { kind: Some(kind) })
}

fn text(stream: String) -> Kind {
    Kind::Line(ProgressLine {
        stream,
        ..ProgressLine::default()
    })
}

impl StreamSockets {
    /// Offers a socket, waits for the connection, and runs `work` with `owner` and the connection on a thread of its
    /// own.
    pub(crate) fn transfer<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        work: impl FnOnce(&Arc<T>, BlockingStream, &ProgressSender) -> Result<(Vec<String>, ProgressDone)>
        + Send
        + 'static,
    ) -> Result<ProgressStream> {
        let (sender, receiver) = mpsc::channel(QUEUE);
        let thread = TransferThread::reserve()?;
        let socket = self.offer()?;
        let first = message(Kind::Socket(socket.path()));
        let owner = owner.clone();
        spawn(async move {
            if sender.send(first).await.is_err() {
                return;
            }
            let accepted = tokio::select! {
                accepted = socket.accept() => accepted,
                () = sender.closed() => return,
            };
            let Some(stream) = accepted else {
                let error = EngineError::invalid("no client connected to the socket within 10 s");
                let _ = sender.send(Err(error.into())).await;
                return;
            };
            let worker = sender.clone();
            let done = thread
                .run(move || {
                    let stream = stream
                        .into_blocking()
                        .map_err(|e| EngineError::io("use the socket", e))?;
                    work(&owner, stream, &worker)
                })
                .await;
            match done {
                Ok((lines, done)) => {
                    for line in lines {
                        let _ = sender.send(message(text(line))).await;
                    }
                    let _ = sender.send(message(Kind::Done(done))).await;
                }
                Err(error) => drop(sender.send(Err(error.into())).await),
            }
        });
        Ok(receiver)
    }
}
