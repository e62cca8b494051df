//! A connection by HTTP/2 to a task or another proxy, which knows whether it can take another request.

use crate::lock;
use crate::protocol::limits::{MAX_BUFFER_BYTES, SHARED_WINDOW, STREAM_WINDOW};
use crate::protocol::upload::Upload;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncWrite};

/// The pool has one clone, and each request another until its answer has ended.
#[derive(Clone)]
pub struct Multiplexed {
    pub sender: http2::SendRequest<Upload>,
    /// How many streams the other side allows at present.
    max_streams: Arc<dyn Fn() -> usize + Send + Sync>,
}

impl Multiplexed {
    pub async fn handshake<S>(stream: S) -> io::Result<Self>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(SHARED_WINDOW)
            .max_header_list_size(MAX_BUFFER_BYTES as u32)
            .max_send_buf_size(MAX_BUFFER_BYTES)
            // until the other side has told its limit
            .initial_max_send_streams(1)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        let connection = Arc::new(Mutex::new(connection));
        let weak = Arc::downgrade(&connection);
        tokio::spawn(poll_fn(move |context| {
            Pin::new(&mut *lock(&connection)).poll(context)
        }));
        let max_streams = Arc::new(move || {
            weak.upgrade()
                .map_or(0, |it| lock(&it).current_max_send_streams())
        });
        Ok(Self { sender, max_streams })
    }

    pub fn requests(&self) -> usize {
        Arc::strong_count(&self.max_streams) - 1
    }

    pub fn has_room(&self) -> bool {
        !self.sender.is_closed() && self.requests() < (self.max_streams)()
    }
}
