//! What the reader of an HTTP/1 request body and the client's connection tell each other.
//!
//! The connection hides the end of the client's input from hyper, so that a client that closes its sending side still gets its response.
//! hyper then cannot report a truncated body. It reads only after it has delivered all that it has, so a body is truncated if its reader
//! would wait after the input has ended.

use crate::lock;
use bytes::Bytes;
use hyper::body::{Body, Incoming};
use std::io;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

#[derive(Default)]
pub struct Inflow(Mutex<State>);

#[derive(Default)]
struct State {
    has_unread_body: bool,
    has_input_ended: bool,
    reader: Option<Waker>,
}

impl Inflow {
    pub fn begin(&self, body: &Incoming) {
        lock(&self.0).has_unread_body = !body.is_end_stream();
    }

    /// Whether the body of the last request has not been read to its end.
    pub fn has_unread_body(&self) -> bool {
        lock(&self.0).has_unread_body
    }

    pub fn end_input(&self) {
        let mut state = lock(&self.0);
        state.has_input_ended = true;
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    /// The next part of the body, without trailers.
    pub fn poll_data(&self, body: &mut Incoming, context: &mut Context) -> Poll<io::Result<Option<Bytes>>> {
        let mut state = lock(&self.0);
        match Pin::new(&mut *body).poll_frame(context) {
            Poll::Pending if state.has_input_ended => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
            Poll::Pending => {
                state.reader = Some(context.waker().clone());
                Poll::Pending
            }
            Poll::Ready(frame) => {
                let frame = frame.transpose().map_err(io::Error::other)?;
                let data = frame.and_then(|frame| frame.into_data().ok());
                state.has_unread_body &= data.is_some() && !body.is_end_stream();
                state.reader = None;
                Poll::Ready(Ok(data))
            }
        }
    }
}
