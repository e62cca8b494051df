use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use crate::protocol::{Reply, Request};
use crate::socket;

/// A client of the control socket. It sends one request at a time.
pub(crate) struct Connection {
    pub(crate) id: u64,
    pub(crate) socket: OwnedFd,
    /// Whether a reply is still to be sent.
    pub(crate) busy: bool,
}

/// What was received from a connection.
pub(crate) enum Received {
    Nothing,
    Closed,
    Request(Request, Option<OwnedFd>),
    Malformed(String),
}

impl Connection {
    pub(crate) fn receive(&self) -> Received {
        match socket::receive_whole(self.socket.as_raw_fd()) {
            Ok((message, _)) if message.is_empty() => Received::Closed,
            Ok((message, fds)) => match serde_json::from_slice(&message) {
                Ok(request) => Received::Request(request, fds.into_iter().next()),
                Err(err) => Received::Malformed(err.to_string()),
            },
            Err(err) if matches!(err.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                Received::Nothing
            }
            Err(_) => Received::Closed,
        }
    }

    /// Sends a reply. It never blocks.
    pub(crate) fn reply(&mut self, reply: &Reply) {
        self.busy = false;
        if let Ok(message) = serde_json::to_vec(reply) {
            // The client may have disconnected.
            let _ = socket::set_nonblocking(&self.socket);
            let _ = socket::send(self.socket.as_raw_fd(), &message, &[]);
        }
    }
}
