//! Attaches clients to a container's streams, also before it is started.

use std::sync::Arc;

use creel_shim::client::Shim;
use creel_shim::protocol;
use tokio::net::UnixStream;
use tokio::sync::oneshot;

use crate::container::Container;
use crate::container::Containers;
use crate::container::errors::shim_error;
use crate::container::handle::PendingAttach;
use crate::container::record::Status;
use crate::error::{EngineError, Result};
use crate::logs::options;
use crate::logs::{CopyUntil, Selection, copy_log};
use crate::proto::{AttachRequest, StreamReply};
use crate::spawn::spawn;
use crate::stream_socket::client::Pipes;
use crate::stream_socket::closed;

impl Container {
    /// Whether clients wait for its start.
    pub(crate) fn is_awaited(&self) -> bool {
        let pending = self.pending_attaches.lock().expect("no panic while locked");
        pending.iter().any(|waiting| !waiting.joined.is_closed())
    }

    /// The container's streams, once it starts.
    pub(crate) fn attach_at_start(&self, request: protocol::AttachRequest) -> oneshot::Receiver<UnixStream> {
        let (joined, later) = oneshot::channel();
        let mut pending = self.pending_attaches.lock().expect("no panic while locked");
        pending.push(PendingAttach { request, joined });
        later
    }
}

impl Containers {
    /// Returns a socket that is connected to the container's streams: now, or once it starts.
    pub async fn attach(self: &Arc<Self>, request: AttachRequest) -> Result<StreamReply> {
        let container = self.index.find(&request.id)?;
        let definition = container.definition();
        let raw = definition.spec.tty;
        let keys = detach_keys(&request.detach_keys)?;
        let wanted = protocol::AttachRequest {
            stdin: request.stdin && definition.spec.open_stdin,
            stdout: request.stdout,
            stderr: request.stderr,
            // Detach keys only exist on a terminal; elsewhere all bytes are data.
            detach_keys: if raw { keys } else { Vec::new() },
        };
        let held = request.logs.then(|| container.log_readers.join()).transpose()?;
        let status = container.status();
        if status == Status::Paused {
            let text = format!(
                "Container {} is paused, unpause the container before attach",
                container.id
            );
            return Err(EngineError::conflict(text));
        }
        let shim_stream = if request.stream || !request.logs {
            Some(self.shim_stream(&container, wanted).await?)
        } else {
            None
        };
        let (socket, pipes) = (self.stream_sockets.offer()?, Pipes::new()?);
        if shim_stream.is_some() {
            self.emit_container(&container, "attach", []);
        }
        let reply = StreamReply {
            socket: socket.path(),
            raw,
        };
        spawn(async move {
            let Some(mut client) = socket.accept().await else {
                return;
            };
            if let Some(held) = held {
                let selection = Selection {
                    stdout: request.stdout,
                    stderr: request.stderr,
                    since_nanos: 0,
                    until_nanos: 0,
                    timestamps: false,
                    details: false,
                    raw,
                };
                // Log drivers that store nothing have nothing to send.
                if let Ok(source) = options::source(&container.definition())
                    && copy_log(&mut client.socket, &source, held, -1, &selection, CopyUntil::Now)
                        .await
                        .is_err()
                {
                    return;
                }
            }
            let Some(shim_stream) = shim_stream else { return };
            let stream = match shim_stream {
                ShimStream::Now(stream) => stream,
                ShimStream::Later(joined) => {
                    drop(container);
                    tokio::select! {
                        stream = joined => match stream {
                            Ok(stream) => stream,
                            // The container was removed, or could not be started.
                            Err(_) => return,
                        },
                        () = closed(&client.socket) => return,
                    }
                }
            };
            pipes.join(client, stream, async {}).await;
        });
        Ok(reply)
    }

    async fn shim_stream(
        &self,
        container: &Container,
        wanted: protocol::AttachRequest,
    ) -> Result<ShimStream> {
        if container.status() == Status::Running
            && let Some(shim) = container.shim()
        {
            return shim.attach(wanted).await.map(ShimStream::Now).map_err(shim_error);
        }
        let (joined, later) = oneshot::channel();
        let mut pending = container.pending_attaches.lock().expect("no panic while locked");
        pending.retain(|p| !p.joined.is_closed());
        if pending.len() >= MAX_PENDING {
            return Err(EngineError::conflict(
                "too many clients wait for the container to start",
            ));
        }
        pending.push(PendingAttach {
            request: wanted,
            joined,
        });
        Ok(ShimStream::Later(later))
    }

    /// Attaches the waiting clients. Before the command runs, they miss no output.
    pub(crate) async fn join_pending(&self, container: &Container, shim: &Shim) {
        let pending = std::mem::take(&mut *container.pending_attaches.lock().expect("no panic while locked"));
        for waiting in pending.into_iter().filter(|p| !p.joined.is_closed()) {
            match shim.attach(waiting.request).await {
                Ok(stream) => drop(waiting.joined.send(stream)),
                Err(error) => {
                    tracing::warn!(container = container.id, %error, "a client could not be attached to the container")
                }
            }
        }
    }
}

const MAX_PENDING: usize = 64;

enum ShimStream {
    Now(UnixStream),
    Later(oneshot::Receiver<UnixStream>),
}

/// Parses detach keys as Docker writes them (`ctrl-p,ctrl-q`, which is the default).
pub(crate) fn detach_keys(text: &str) -> Result<Vec<u8>> {
    if text.is_empty() {
        return Ok(vec![16, 17]);
    }
    text.split(',')
        .map(|key| {
            let invalid = || EngineError::invalid(format!("Unknown character: '{key}'"));
            match key.strip_prefix("ctrl-").or_else(|| key.strip_prefix("CTRL-")) {
                Some(letter) => match letter.as_bytes() {
                    [c @ b'a'..=b'z'] => Ok(c - b'a' + 1),
                    [c @ b'@'..=b'_'] => Ok(c - b'@'),
                    _ => Err(invalid()),
                },
                None => match key.as_bytes() {
                    [c] => Ok(*c),
                    _ => Err(invalid()),
                },
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detach_keys_are_parsed() {
        assert_eq!(detach_keys("").unwrap(), [16, 17]);
        assert_eq!(detach_keys("ctrl-a,x,ctrl-@").unwrap(), [1, b'x', 0]);
        assert!(detach_keys("ctrl-aa").is_err());
        assert!(detach_keys("shift-a").is_err());
    }
}
