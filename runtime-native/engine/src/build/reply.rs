//! Operations of a build that report output or progress while they run.

use std::sync::Arc;

use tokio::sync::mpsc;
use tonic::Status;

use super::handle::Build;
use crate::build::Builds;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::{BuildOutput, BuildReply, BuildTransfer, build_reply::Kind};
use crate::spawn::spawn;

/// Where a caller reads output, progress and the result from.
pub type BuildReplies = mpsc::Receiver<std::result::Result<BuildReply, Status>>;

/// Output waits if the caller reads too slowly; progress is dropped.
const QUEUE: usize = 64;
/// How many bytes are transferred between two progress messages.
const PROGRESS_STEP: u64 = 1 << 20;

/// Sends output and progress to the caller of an operation.
#[derive(Clone)]
pub(super) struct Replies(mpsc::Sender<std::result::Result<BuildReply, Status>>);

impl Replies {
    /// Sends a message, and waits while the queue is full. Without a caller there is nobody to send to.
    pub(super) async fn send(&self, kind: Kind) {
        let _ = self.0.send(Ok(BuildReply { kind: Some(kind) })).await;
    }

    /// Sends messages of a program, unless the queue is full.
    pub(super) fn try_output(&self, data: Vec<u8>) {
        let kind = Some(Kind::Output(BuildOutput { stream: 2, data }));
        let _ = self.0.try_send(Ok(BuildReply { kind }));
    }

    /// Reports progress, unless the queue is full.
    pub(super) fn progress(&self, current: u64, total: u64, files: u64) {
        let transfer = BuildTransfer {
            current: current as i64,
            total: total as i64,
            files: files as i64,
        };
        let kind = Some(Kind::Transfer(transfer));
        let _ = self.0.try_send(Ok(BuildReply { kind }));
    }
}

/// Counts the bytes that are read through it, and reports them.
pub(super) struct Reported<R> {
    inner: R,
    replies: Replies,
    bytes: u64,
    reported: u64,
}

impl<R: std::io::Read> Reported<R> {
    pub(super) fn new(inner: R, replies: Replies) -> Self {
        Self {
            inner,
            replies,
            bytes: 0,
            reported: 0,
        }
    }
}

impl<R: std::io::Read> std::io::Read for Reported<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let n = self.inner.read(buffer)?;
        self.bytes += n as u64;
        let ended = n == 0 && !buffer.is_empty() && self.bytes > self.reported;
        if ended || self.bytes - self.reported >= PROGRESS_STEP {
            self.reported = self.bytes;
            self.replies.progress(self.bytes, 0, 0);
        }
        Ok(n)
    }
}

impl Builds {
    /// Runs `work` for a build and sends its result as the last message. `work` is dropped if the build ends or the
    /// caller disconnects.
    pub(super) fn operation<F>(
        self: &Arc<Self>,
        build: &str,
        work: impl FnOnce(Arc<Self>, Arc<Build>, Replies) -> F + Send + 'static,
    ) -> Result<BuildReplies>
    where
        F: Future<Output = Result<Kind>> + Send + 'static,
    {
        let build = self.find(build)?;
        let (sender, receiver) = mpsc::channel(QUEUE);
        let builds = self.clone();
        spawn(async move {
            let working = work(builds, build.clone(), Replies(sender.clone()));
            let result = tokio::select! {
                result = working => result,
                () = build.ended() => Err(canceled()),
                () = sender.closed() => return,
            };
            let message = result.map(|kind| BuildReply { kind: Some(kind) });
            let _ = sender.send(message.map_err(Status::from)).await;
        });
        Ok(receiver)
    }
}

/// The error of operations that a build's end has interrupted.
pub(super) fn canceled() -> EngineError {
    EngineError::new(ErrorCode::Stopped, "the build was canceled")
}
