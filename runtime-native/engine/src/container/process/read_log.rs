//! Sends the log of a container to a client.

use std::sync::Arc;

use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::logs::{CopyUntil, Selection, copy_log, options};
use crate::proto;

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
        tokio::spawn(async move {
            let Some(mut stream) = socket.accept().await else {
                return;
            };
            if let Err(error) = copy_log(&mut stream, &source, request.tail, &selection, until).await
                && error.kind() != std::io::ErrorKind::BrokenPipe
            {
                tracing::warn!(container = definition.id, %error, "the container's log could not be read");
            }
        });
        Ok(reply)
    }
}
