//! Has hyper serve a connection by HTTP/1, and adds what it lacks: mended URLs, interim answers, reasons for refusals, and a
//! close that loses no answer.

use crate::body::RequestBody;
use crate::connections::{Connection, Exchange};
use crate::headers::MAX_FIELDS;
use crate::hints::Hints;
use crate::mend::{Mender, Scan, Step, escape};
use crate::proxy::Proxy;
use crate::refusals::{LINGER, Refusal, is_request_line};
use crate::request;
use crate::server::{MAX_BUFFER_BYTES, MAX_HEADER_BYTES, watch};
use crate::sockets::Role;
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
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

const BETWEEN_REQUESTS: u64 = 0;
const IN_HEADER: u64 = 1;
const UPGRADED: u64 = 2;

/// What the client's next bytes are: one of the constants, or the number of the request whose body they belong to.
#[derive(Default)]
struct Position {
    next: AtomicU64,
    requests: AtomicU64,
    /// Whether a header has begun since the connection was last looked at.
    has_begun: AtomicBool,
    /// From a request until all of its answer is written. What hyper writes at other times is a refusal of its own.
    is_answering: AtomicBool,
    /// Whether the connection is to be closed, as the client has taken too long.
    is_overdue: AtomicBool,
}

/// A request of which more bytes may come.
pub struct Unfinished(Arc<Position>, u64);

impl Unfinished {
    pub fn finish(&self) {
        // fails, and does nothing, if hyper has read another request meanwhile
        let _ = self
            .0
            .next
            .compare_exchange(self.1, BETWEEN_REQUESTS, Relaxed, Relaxed);
    }
}

/// A retired process does not close an idle connection, on which a request may be under way. Its next answer closes it.
pub async fn serve<S>(proxy: &'static Proxy, connection: Arc<Connection>, socket: RawFd, stream: S)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (position, hints) = (Arc::<Position>::default(), Arc::<Hints>::default());
    let wire = Wire::new(stream, connection.clone(), position.clone(), hints.clone());
    let (own, own_position) = (connection.clone(), position.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        let (has_body, may_upgrade) = (
            !request.body().is_end_stream(),
            request.headers().contains_key(UPGRADE),
        );
        let number = UPGRADED + 1 + own_position.requests.fetch_add(1, Relaxed);
        own_position.next.store(
            if has_body || may_upgrade {
                number
            } else {
                BETWEEN_REQUESTS
            },
            Relaxed,
        );
        let unfinished = |is: bool| is.then(|| Unfinished(own_position.clone(), number));
        let (of_body, of_upgrade) = (unfinished(!may_upgrade && has_body), unfinished(may_upgrade));
        let hints = (request.version() == Version::HTTP_11).then(|| hints.clone());
        let request = request.map(|body| RequestBody::Http1(body, of_body));
        let exchange = Exchange::begin(own.clone());
        own_position.is_answering.store(true, Relaxed);
        async move {
            let answer = request::answer(proxy, exchange, request, hints.as_ref()).await;
            if let Some(hints) = hints.filter(|hints| !hints.is_empty()) {
                // hyper flushes meanwhile
                tokio::task::yield_now().await;
                hints.clear();
            }
            match of_upgrade {
                Some(Unfinished(position, _)) if answer.status() == StatusCode::SWITCHING_PROTOCOLS => {
                    position.next.store(UPGRADED, Relaxed)
                }
                Some(unfinished) if !has_body => unfinished.finish(),
                _ => {}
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
    let (flush, retired) = (|_: &mut Context| {}, std::future::pending());
    watch(&connection, socket, served, flush, retired, is_sending, |it| {
        position.is_overdue.store(true, Relaxed);
        it.graceful_shutdown()
    })
    .await;
}

/// Finds the first line of a request. One that is pipelined is left as it is, as only hyper knows where it begins.
struct RequestLines {
    position: Arc<Position>,
    /// The bytes that are known to have no end of a line.
    searched: usize,
    /// Of the last one.
    flaw: Option<Refusal>,
}

impl RequestLines {
    fn mender(position: Arc<Position>) -> Mender<Self> {
        let lines = Self {
            position,
            searched: 0,
            flaw: None,
        };
        Mender::new(lines, 0)
    }

    fn is_in_header(&self) -> bool {
        self.searched > 0 || self.position.next.load(Relaxed) == IN_HEADER
    }
}

impl Scan for RequestLines {
    fn step(&mut self, data: &[u8]) -> Step {
        let searched = std::mem::take(&mut self.searched);
        if self.position.next.load(Relaxed) != BETWEEN_REQUESTS {
            return Step::Pass(data.len());
        }
        self.position.has_begun.store(true, Relaxed);
        let end = data[searched..]
            .iter()
            .position(|byte| !matches!(byte, b' '..=b'~' | 0x80..));
        if end.is_none() && data.len() < MAX_HEADER_BYTES {
            self.searched = data.len();
            return Step::Wait;
        }
        self.position.next.store(IN_HEADER, Relaxed);
        let line = &data[..end.map_or(data.len(), |end| searched + end)];
        self.flaw = Refusal::of_line(line, data);
        match escape(line).filter(|_| is_request_line(line)) {
            Some(mended) => Step::Replace(line.len(), mended),
            None => Step::Pass(data.len()),
        }
    }
}

/// The client's connection as hyper sees it.
struct Wire<S> {
    stream: S,
    mender: Mender<RequestLines>,
    connection: Arc<Connection>,
    position: Arc<Position>,
    hints: Arc<Hints>,
    /// Of interim answers and refusals.
    unsent: Vec<u8>,
    /// Nothing is read after a refusal.
    has_refused: bool,
    linger: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncWrite + Unpin> Wire<S> {
    fn new(stream: S, connection: Arc<Connection>, position: Arc<Position>, hints: Arc<Hints>) -> Self {
        Self {
            stream,
            mender: RequestLines::mender(position.clone()),
            connection,
            position,
            hints,
            unsent: Vec::new(),
            has_refused: false,
            linger: None,
        }
    }

    fn is_answering(&self) -> bool {
        self.position.is_answering.load(Relaxed)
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

impl<S: AsyncRead + Unpin> AsyncRead for Wire<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context, into: &mut ReadBuf) -> Poll<io::Result<()>> {
        if self.has_refused {
            return Poll::Ready(Ok(()));
        }
        let Self { mender, stream, .. } = self.get_mut();
        mender.poll_read(stream, context, into)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Wire<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        if !self.is_answering() {
            return self.explain(data);
        }
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_write(context, data)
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
        Pin::new(&mut self.stream).poll_write_vectored(context, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper calls this each time that it is polled and has written all that it has. So this is between two answers.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        if !self.connection.has_requests() && self.position.next.load(Relaxed) != UPGRADED {
            self.position.is_answering.store(false, Relaxed);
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
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        let Self {
            stream,
            position,
            linger,
            ..
        } = self.get_mut();
        if linger.is_none() {
            ready!(Pin::new(&mut *stream).poll_shutdown(context))?;
            if matches!(position.next.load(Relaxed), BETWEEN_REQUESTS | UPGRADED) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mend::tests::in_parts;

    fn mender(next: u64) -> Mender<RequestLines> {
        let position = Arc::new(Position {
            next: next.into(),
            ..Position::default()
        });
        RequestLines::mender(position)
    }

    #[test]
    fn mends_the_first_line_however_it_comes_and_no_body() {
        let rest = "Content-Length: 19\r\n\r\nGET /?\" HTTP/1.1\r\n";
        let request = format!("POST /?q=\"x\" HTTP/1.1\r\n{rest}");
        for size in 1..=request.len() {
            let mended = in_parts(mender(BETWEEN_REQUESTS), request.as_bytes(), size);
            assert_eq!(mended, format!("POST /?q=%22x%22 HTTP/1.1\r\n{rest}").as_bytes());
            for next in [IN_HEADER, UPGRADED, UPGRADED + 1] {
                assert_eq!(
                    in_parts(mender(next), request.as_bytes(), size),
                    request.as_bytes()
                );
            }
        }
    }

    #[test]
    fn the_late_end_of_a_body_does_not_count_for_the_next_request() {
        let position = Arc::new(Position {
            next: 8.into(),
            ..Position::default()
        });
        Unfinished(position.clone(), 7).finish();
        assert_eq!(position.next.load(Relaxed), 8);
        Unfinished(position.clone(), 8).finish();
        assert_eq!(position.next.load(Relaxed), BETWEEN_REQUESTS);
    }
}
