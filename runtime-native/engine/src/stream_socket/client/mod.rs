//! Bulk streams between an operation and a client of the REST API. The operation offers a one-time socket. creeld either
//! connects to it and relays the bytes, or hands over the client's own connection in its place.

mod blocking;
mod body;
mod join;

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::UnixStream;
use tokio::sync::oneshot;

use crate::client_socket;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::HandOverRequest;
use crate::proto::hand_over_request::Framing;
use crate::stream_socket::{StreamSocket, StreamSockets};

pub use blocking::BlockingStream;
pub use join::Pipes;

/// The operations that wait for their clients, by the paths of their sockets.
pub(super) type Offers = Arc<Mutex<HashMap<String, oneshot::Sender<ClientStream>>>>;

/// A one-time socket in whose place a client's connection may be handed over.
pub struct Offer {
    socket: Option<StreamSocket>,
    path: String,
    offers: Offers,
    handed_over: oneshot::Receiver<ClientStream>,
}

/// The connection to a client, or to the caller that relays it.
pub struct ClientStream {
    /// It shares its flags with creeld's descriptor, and so must stay non-blocking. Only creeld ends the output.
    pub socket: UnixStream,
    /// What creeld has read from it already.
    head: Vec<u8>,
    framing: Option<Framing>,
    /// Dropping it ends the call that has handed the connection over.
    loan: Option<oneshot::Sender<()>>,
}

/// Shuts a connection down when dropped, also for the operation that uses it.
struct Revocation(Option<OwnedFd>);

impl StreamSockets {
    /// Creates the socket of an operation's stream.
    pub fn offer(&self) -> Result<Offer> {
        let socket = self.create()?;
        let (sender, handed_over) = oneshot::channel();
        let mut offers = self.offers.lock().expect("no panic while locked");
        offers.insert(socket.path(), sender);
        Ok(Offer {
            path: socket.path(),
            socket: Some(socket),
            offers: self.offers.clone(),
            handed_over,
        })
    }

    /// Lends a client's connection to an operation, and returns when that is done with it. If the future is dropped
    /// before, the connection is shut down.
    pub async fn hand_over(&self, request: HandOverRequest) -> Result<()> {
        let refused =
            |e| EngineError::new(ErrorCode::Unsupported, format!("cannot take the connection: {e}"));
        let socket = client_socket::take(&request.client.unwrap_or_default()).map_err(refused)?;
        let copy = std::os::fd::AsFd::as_fd(&socket).try_clone_to_owned();
        let mut revocation = Revocation(Some(copy.map_err(refused)?));
        client_socket::until_read(&socket, Duration::from_millis(request.await_read_millis.into()))
            .await
            .map_err(|e| EngineError::io("look at the connection of a client", e))?;
        let (loan, returned) = oneshot::channel();
        let stream = ClientStream {
            socket,
            head: request.head,
            framing: request.framing,
            loan: Some(loan),
        };
        let offer = self
            .offers
            .lock()
            .expect("no panic while locked")
            .remove(&request.socket);
        if offer.is_none_or(|offer| offer.send(stream).is_err()) {
            return Err(EngineError::conflict("the stream has expired or is in use"));
        }
        // Nothing is ever sent.
        let _ = returned.await;
        revocation.0 = None;
        Ok(())
    }
}

impl Offer {
    /// The path to connect to, which also names the offer.
    pub fn path(&self) -> String {
        self.path.clone()
    }

    /// The connection; `None` if there is none in time.
    pub async fn accept(mut self) -> Option<ClientStream> {
        let socket = self.socket.take()?;
        let connected = tokio::select! {
            Ok(stream) = &mut self.handed_over => return Some(stream),
            connected = socket.accept() => connected,
        };
        // One that arrives at the last moment must be served, or its call would report an empty stream as complete.
        self.handed_over.close();
        self.handed_over
            .try_recv()
            .ok()
            .or(connected.map(|socket| ClientStream {
                socket,
                head: Vec::new(),
                framing: None,
                loan: None,
            }))
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.offers
            .lock()
            .expect("no panic while locked")
            .remove(&self.path);
    }
}

impl Drop for Revocation {
    fn drop(&mut self) {
        if let Some(socket) = &self.0 {
            // It only fails if the client has gone already.
            let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
        }
    }
}
