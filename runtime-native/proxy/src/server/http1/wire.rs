//! The client's connection as hyper sees it. It adds interim responses, responses for clients that have closed their side, and a close
//! that loses no response. It does not parse what it reads.

use crate::counters::connections::Connection;
use crate::protocol::hints::Hints;
use crate::protocol::inflow::Inflow;
use crate::protocol::refusals::{LINGER, Refusal};
use crate::system::sockets::{self, Role};
use bytes::Bytes;
use std::io::{self, IoSlice};
use std::os::fd::RawFd;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, timeout};

/// A client that closes its sending side, as `nc -N` does, looks like one that has gone. But it does so right after its request.
const HALF_CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// How long it is kept while there is nothing to send. If it has gone after all, its request holds a task for so long.
const HALF_CLOSED_PAUSE: Duration = Duration::from_secs(10);

/// The state that a [`Wire`] shares with the code that handles its requests.
#[derive(Default)]
pub struct Shared {
    pub hints: Arc<Hints>,
    pub inflow: Arc<Inflow>,
    /// Whether a header has begun since the connection was last looked at.
    pub has_begun: AtomicBool,
    /// Whether hyper has parsed a request since its last read or write.
    pub has_new_request: AtomicBool,
    /// From a request until all of its answer is written. What hyper writes at other times is a refusal of its own.
    pub is_answering: AtomicBool,
    pub is_upgraded: AtomicBool,
    /// Whether only the end of the connection ends the answer. Until all is written, that end is a reset.
    pub ends_by_close: AtomicBool,
    /// Whether the connection is to be closed, as the client has taken too long.
    pub is_overdue: AtomicBool,
}

pub struct Wire<S> {
    stream: S,
    pub socket: RawFd,
    pub connection: Arc<Connection>,
    pub shared: Arc<Shared>,
    /// Bytes that hyper has given back. The last element is read first.
    returned: Vec<Bytes>,
    /// Whether bytes of the next request have been read.
    is_in_header: bool,
    /// Whether hyper has rejected a request. Its response gives no reason, and is discarded.
    pub has_rejected: bool,
    /// Whether hyper has finished in order. It does not after a response that was cut off.
    pub is_shut_down: bool,
    /// Of interim answers and refusals.
    unsent: Vec<u8>,
    /// Nothing is read after a refusal.
    has_refused: bool,
    /// When hyper has last got bytes, or begun a pipelined request.
    read_at: Instant,
    /// Whether the answer to the last request has begun.
    has_written: bool,
    /// Whether the client has yet to make room for what hyper writes.
    is_blocked: bool,
    /// Ends the wait for more of an answer to a client that has closed its side.
    half_closed: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Wire<S> {
    pub fn new(stream: S, socket: RawFd, connection: Arc<Connection>) -> Self {
        Self {
            stream,
            socket,
            connection,
            shared: Arc::default(),
            returned: Vec::new(),
            is_in_header: false,
            has_rejected: false,
            is_shut_down: false,
            unsent: Vec::new(),
            has_refused: false,
            read_at: Instant::now(),
            has_written: false,
            is_blocked: false,
            half_closed: None,
        }
    }

    /// Prepares for another instance of hyper, which reads `unread` first.
    pub fn rewind(&mut self, unread: Bytes) {
        self.returned.push(unread);
        (self.has_rejected, self.is_shut_down) = (false, false);
    }

    /// Ends the connection. If the client may still be sending, this waits for it: a reset would discard the response.
    pub async fn close(mut self, has_unread: bool) -> io::Result<()> {
        self.stream.write_all(&self.unsent).await?;
        if self.shared.ends_by_close.load(Relaxed) {
            sockets::reset_on_close(self.socket, false);
        }
        self.stream.shutdown().await?;
        if has_unread || self.has_refused || !self.returned.is_empty() || self.shared.inflow.has_unread_body()
        {
            timeout(LINGER, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await??;
        }
        Ok(())
    }

    fn is_answering(&self) -> bool {
        self.shared.is_answering.load(Relaxed)
    }

    fn is_upgraded(&self) -> bool {
        self.shared.is_upgraded.load(Relaxed)
    }

    fn note_new_request(&mut self) {
        if self.shared.has_new_request.swap(false, Relaxed) {
            (self.read_at, self.has_written, self.is_in_header) = (Instant::now(), false, false);
        }
    }

    fn note_write<T>(&mut self, written: Poll<T>) -> Poll<T> {
        self.note_new_request();
        (self.has_written, self.is_blocked) = (true, written.is_pending());
        if let Some(end) = &mut self.half_closed {
            end.as_mut().reset(Instant::now() + HALF_CLOSED_PAUSE);
        }
        written
    }

    /// Keeps the end of the client's bytes from hyper, which would give up the request.
    fn poll_half_closed(&mut self, context: &mut Context) -> Poll<io::Result<()>> {
        // another proxy closes only to give up
        let may_wait = self.connection.role != Role::Peers
            && (self.half_closed.is_some() || self.read_at.elapsed() < HALF_CLOSE_WITHIN);
        // TLS may still hold the end of the answer
        let has_more = self.is_answering() || self.is_blocked;
        if !may_wait || !has_more || self.is_upgraded() {
            return Poll::Ready(Ok(()));
        }
        self.shared.inflow.end_input();
        let end = self
            .half_closed
            .get_or_insert_with(|| Box::pin(sleep(HALF_CLOSED_PAUSE)));
        ready!(end.as_mut().poll(context));
        if self.is_blocked {
            return Poll::Pending;
        }
        if !self.has_written {
            self.refuse(Refusal::HalfClosed);
            ready!(self.poll_unsent(context))?;
            ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
        }
        Poll::Ready(Ok(()))
    }

    pub fn refuse(&mut self, refusal: Refusal) {
        if !std::mem::replace(&mut self.has_refused, true) {
            self.unsent.extend(refusal.to_bytes());
        }
    }

    fn poll_unsent(&mut self, context: &mut Context) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.unsent.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Wire<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context, into: &mut ReadBuf) -> Poll<io::Result<()>> {
        if self.has_refused {
            return Poll::Ready(Ok(()));
        }
        let (wire, filled) = (self.get_mut(), into.filled().len());
        wire.note_new_request();
        if let Some(returned) = wire.returned.last_mut() {
            into.put_slice(&returned.split_to(returned.len().min(into.remaining())));
            wire.returned.pop_if(|rest| rest.is_empty());
            return Poll::Ready(Ok(()));
        }
        match ready!(Pin::new(&mut wire.stream).poll_read(context, into)) {
            // TLS has ended without close_notify. HTTP itself tells whether a request is whole.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            read => read?,
        }
        if into.filled().len() == filled {
            return wire.poll_half_closed(context);
        }
        wire.read_at = Instant::now();
        if !wire.is_answering() && !std::mem::replace(&mut wire.is_in_header, true) {
            wire.shared.has_begun.store(true, Relaxed);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Wire<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        if !self.is_answering() {
            self.has_rejected = true;
            return Poll::Ready(Ok(data.len()));
        }
        ready!(self.poll_unsent(context))?;
        let written = Pin::new(&mut self.stream).poll_write(context, data);
        self.note_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        data: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        if !self.is_answering() {
            self.has_rejected = true;
            return Poll::Ready(Ok(data.iter().map(|part| part.len()).sum()));
        }
        ready!(self.poll_unsent(context))?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, data);
        self.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper calls this each time that it is polled and has written all that it has. So this is between two answers.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        if self.is_answering() && !self.connection.has_requests() && !self.is_upgraded() {
            self.shared.is_answering.store(false, Relaxed);
            // hyper may now see the end of the input
            if self.half_closed.is_some() {
                context.waker().wake_by_ref();
            }
        }
        ready!(self.poll_unsent(context))?;
        for hint in self.shared.hints.take(context) {
            self.unsent
                .extend(format!("HTTP/1.1 {}\r\n", hint.status()).bytes());
            for (name, value) in hint.headers() {
                self.unsent
                    .extend([name.as_ref(), &b": "[..], value.as_bytes(), b"\r\n"].concat());
            }
            self.unsent.extend(b"\r\n");
        }
        ready!(self.poll_unsent(context))?;
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if self.is_blocked && flushed.is_ready() && self.half_closed.is_some() {
            // the end of the client's bytes has waited for this
            context.waker().wake_by_ref();
        }
        // TLS holds back what the client has no room for
        match self.is_blocked || flushed.is_pending() {
            true => self.note_write(flushed),
            false => flushed,
        }
    }

    /// Leaves the work to [`Wire::close`], unless another protocol has taken over.
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        self.is_shut_down = true;
        match self.is_upgraded() {
            true => Pin::new(&mut self.stream).poll_shutdown(context),
            false => Poll::Ready(Ok(())),
        }
    }
}
