//! Has hyper serve a connection by HTTP/1, and adds what it lacks: mended URLs, interim answers, reasons for refusals, answers
//! for clients that have closed their side, and a close that loses no answer.

use crate::body::RequestBody;
use crate::connections::{Connection, Exchange};
use crate::framing::{Position, Requests};
use crate::headers::MAX_FIELDS;
use crate::hints::Hints;
use crate::mend::Mender;
use crate::proxy::Proxy;
use crate::refusals::{LINGER, Refusal};
use crate::request;
use crate::server::{MAX_BUFFER_BYTES, MAX_HEADER_BYTES, watch};
use crate::sockets::{self, Role};
use hyper::body::{Body, Incoming};
use hyper::header::UPGRADE;
use hyper::service::service_fn;
use hyper::{Request, StatusCode, Version};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::os::fd::RawFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// A client that closes its sending side, as `nc -N` does, looks like one that has gone. But it does so right after its request.
const HALF_CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// How long it is kept while there is nothing to send. If it has gone after all, its request holds a task for so long.
const HALF_CLOSED_PAUSE: Duration = Duration::from_secs(10);

/// A retired process does not close an idle connection, on which a request may be under way. Its next answer closes it.
/// That is different if it has no answer to give, as on a node that was removed: the client is to connect to another one.
pub async fn serve<S>(proxy: &'static Proxy, connection: Arc<Connection>, socket: RawFd, stream: S)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (position, hints) = (Arc::<Position>::default(), Arc::<Hints>::default());
    let wire = Wire::new(
        stream,
        socket,
        connection.clone(),
        position.clone(),
        hints.clone(),
    );
    let (own, own_position) = (connection.clone(), position.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        own_position.begin_answer(request.body().size_hint().exact());
        let upgradable = request
            .headers()
            .contains_key(UPGRADE)
            .then(|| own_position.clone());
        let without_chunks = (request.version() == Version::HTTP_10).then(|| own_position.clone());
        let hints = (request.version() == Version::HTTP_11).then(|| hints.clone());
        let request = request.map(RequestBody::Http1);
        let exchange = Exchange::begin(own.clone());
        async move {
            let answer = request::answer(proxy, exchange, request, hints.as_ref()).await;
            if let Some(hints) = hints.filter(|hints| !hints.is_empty()) {
                // hyper flushes meanwhile
                tokio::task::yield_now().await;
                hints.clear();
            }
            if let Some(position) = upgradable.filter(|_| answer.status() == StatusCode::SWITCHING_PROTOCOLS)
            {
                position.is_upgraded.store(true, Relaxed);
            }
            if let Some(position) = without_chunks.filter(|_| answer.body().size_hint().exact().is_none()) {
                position.ends_by_close.store(true, Relaxed);
                sockets::reset_on_close(socket, true);
            }
            Ok::<_, Infallible>(answer)
        }
    });
    // Between nodes, a request has some fields more.
    let room = if connection.role == Role::Peers { 2 } else { 1 };
    let served = pin!(
        hyper::server::conn::http1::Builder::new()
            .max_buf_size(MAX_BUFFER_BYTES * room)
            .max_header_size(MAX_HEADER_BYTES * room)
            .max_headers(MAX_FIELDS * room)
            .serve_connection(TokioIo::new(wire), service)
            .with_upgrades()
    );
    let is_sending = || position.has_begun.swap(false, Relaxed);
    let (flush, retired) = (|_: &mut Context| {}, proxy.out_of_service());
    watch(&connection, socket, served, flush, retired, is_sending, |it| {
        position.is_overdue.store(true, Relaxed);
        it.graceful_shutdown()
    })
    .await;
}

/// The client's connection as hyper sees it.
struct Wire<S> {
    stream: S,
    socket: RawFd,
    mender: Mender<Requests>,
    connection: Arc<Connection>,
    position: Arc<Position>,
    hints: Arc<Hints>,
    /// Of interim answers and refusals.
    unsent: Vec<u8>,
    /// Nothing is read after a refusal.
    has_refused: bool,
    /// When hyper has last got bytes.
    read_at: Instant,
    /// Whether the answer to the last request has begun.
    has_written: bool,
    /// Whether the client has yet to make room for what hyper writes.
    is_blocked: bool,
    /// Ends the wait for more of an answer to a client that has closed its side.
    half_closed: Option<Pin<Box<Sleep>>>,
    linger: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncWrite + Unpin> Wire<S> {
    fn new(
        stream: S,
        socket: RawFd,
        connection: Arc<Connection>,
        position: Arc<Position>,
        hints: Arc<Hints>,
    ) -> Self {
        Self {
            stream,
            socket,
            mender: Mender::new(Requests::new(position.clone()), 0),
            connection,
            position,
            hints,
            unsent: Vec::new(),
            has_refused: false,
            read_at: Instant::now(),
            has_written: false,
            is_blocked: false,
            half_closed: None,
            linger: None,
        }
    }

    fn is_answering(&self) -> bool {
        self.position.is_answering.load(Relaxed)
    }

    fn is_upgraded(&self) -> bool {
        self.position.is_upgraded.load(Relaxed)
    }

    /// Whether the client has sent whole requests, and hyper has got them all.
    fn has_read_all(&self) -> bool {
        self.mender.scan.is_between() && !self.mender.has_more()
    }

    fn note_write<T>(&mut self, written: Poll<T>) -> Poll<T> {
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
        if !may_wait || !has_more || self.is_upgraded() || !self.has_read_all() {
            return Poll::Ready(Ok(()));
        }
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

    fn refuse(&mut self, refusal: Refusal) {
        if !std::mem::replace(&mut self.has_refused, true) {
            self.unsent.extend(refusal.to_bytes());
        }
    }

    /// Takes hyper's own answer, and sends one that says why.
    fn explain(&mut self, head: &[u8]) -> Poll<io::Result<usize>> {
        self.refuse(
            self.mender
                .scan
                .flaw
                .unwrap_or_else(|| Refusal::of_bare_answer(head)),
        );
        Poll::Ready(Ok(head.len()))
    }

    fn refuse_if_overdue(&mut self) {
        if self.position.is_overdue.load(Relaxed) && !self.is_answering() && self.mender.scan.is_in_header() {
            self.refuse(Refusal::SlowHeader);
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
        ready!(wire.mender.poll_read(&mut wire.stream, context, into))?;
        if into.filled().len() == filled {
            return wire.poll_half_closed(context);
        }
        wire.read_at = Instant::now();
        wire.has_written &= wire.is_answering();
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Wire<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        if !self.is_answering() {
            return self.explain(data);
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
            return self.explain(data.iter().find(|part| !part.is_empty()).map_or(&[], |part| part));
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
            self.position.is_answering.store(false, Relaxed);
            // the next request has come, or none will
            if self.mender.is_paused() || self.half_closed.is_some() {
                context.waker().wake_by_ref();
            }
        }
        self.refuse_if_overdue();
        ready!(self.poll_unsent(context))?;
        for hint in self.hints.take(context) {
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

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        // hyper does not get here after an answer that was cut off
        if self.position.ends_by_close.swap(false, Relaxed) {
            sockets::reset_on_close(self.socket, false);
        }
        let has_ended = self.is_upgraded() || self.has_read_all();
        let Self { stream, linger, .. } = self.get_mut();
        if linger.is_none() {
            ready!(Pin::new(&mut *stream).poll_shutdown(context))?;
            if has_ended {
                return Poll::Ready(Ok(()));
            }
        }
        let end = linger.get_or_insert_with(|| Box::pin(sleep(LINGER)));
        let mut space = [0; 8 << 10];
        while end.as_mut().poll(context).is_pending() {
            let mut rest = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut *stream).poll_read(context, &mut rest))?;
            if rest.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}
