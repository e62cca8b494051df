//! Sends the log of a container, or those of several tasks, to a client.

use std::sync::Arc;

use creel_failure::OrWarn;
use tokio::io::AsyncWriteExt;

use crate::blocking::blocking;
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::logs::search::Search;
use crate::logs::{CopyUntil, Selection, copy_log, options};
use crate::proto;
use crate::spawn::spawn;

/// What ends a log that could not be read: a frame of the stream for errors, at which clients fail. A terminal's log has no
/// frames, and gets the text.
fn failure(error: &std::io::Error, raw: bool) -> Vec<u8> {
    let text = format!("Error grabbing logs: {error}\n").into_bytes();
    match raw {
        true => text,
        false => [[3, 0, 0, 0].as_slice(), &(text.len() as u32).to_be_bytes(), &text].concat(),
    }
}

impl Containers {
    /// Returns the socket from which the selected part of a container's log can be read.
    pub fn logs(&self, request: proto::LogsRequest) -> Result<proto::StreamReply> {
        self.logs_of(self.index.find(&request.id)?, request)
    }

    /// The same for this container.
    pub fn logs_of(
        &self,
        container: Arc<Container>,
        request: proto::LogsRequest,
    ) -> Result<proto::StreamReply> {
        let definition = container.definition();
        let source = options::source(&definition)?;
        if !request.stdout && !request.stderr {
            let text = "Bad parameters: you must choose at least one stream";
            return Err(EngineError::invalid(text));
        }
        let held = container.log_readers.join()?;
        let raw = definition.spec.tty && !request.frames;
        let selection = Selection::new(&request, raw);
        let socket = self.stream_sockets.create()?;
        let reply = proto::StreamReply {
            socket: socket.path(),
            raw,
        };
        let watched = container.watch();
        let ended = !watched.borrow().has_process && !watched.borrow().restarting;
        let until = if request.follow && !ended {
            CopyUntil::Exit(watched)
        } else {
            CopyUntil::Now
        };
        drop(container);
        spawn(async move {
            let Some(mut stream) = socket.accept().await else {
                return;
            };
            if let Err(error) = copy_log(&mut stream, &source, held, request.tail, &selection, until).await
                && error.kind() != std::io::ErrorKind::BrokenPipe
            {
                tracing::warn!(container = definition.id, %error, "the container's log could not be read");
                // It only fails if the client has gone.
                let _ = stream.write_all(&failure(&error, raw)).await;
            }
        });
        Ok(reply)
    }

    /// Deletes the kept logs of a stack.
    pub async fn forget_logs(&self, stack: String) -> Result<()> {
        if stack.is_empty() {
            return Err(EngineError::invalid("the name of a stack is missing"));
        }
        let kept_logs = self.kept_logs.clone();
        blocking(move || {
            kept_logs.forget(&stack);
            Ok(())
        })
        .await
    }

    /// Returns the socket from which the selected lines of tasks can be read, also of tasks that have been removed.
    pub async fn search_logs(&self, request: proto::SearchLogsRequest) -> Result<proto::StreamReply> {
        let (index, kept_logs) = (self.index.clone(), self.kept_logs.clone());
        let containers = move || index.all().iter().map(|each| each.definition()).collect();
        // A pattern can take long to compile.
        let search = blocking(move || Search::new(request, kept_logs, Box::new(containers))).await?;
        let socket = self.stream_sockets.create()?;
        let reply = proto::StreamReply {
            socket: socket.path(),
            raw: false,
        };
        spawn(async move {
            if let Some(stream) = socket.accept().await {
                let started = stream.into_std().and_then(|stream| search.start(stream));
                started.or_warn("search logs");
            }
        });
        Ok(reply)
    }
}
