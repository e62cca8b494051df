//! Has hyper serve a connection by HTTP/1, and adds what it lacks: mended URLs, interim answers, and a close that loses no answer.

use crate::body::RequestBody;
use crate::connections::Connection;
use crate::headers::MAX_FIELDS;
use crate::hints::Hints;
use crate::mend::{Mender, Scan, Step, escape};
use crate::proxy::Proxy;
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
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// How long a client may go on sending a request that has been answered. Closing at once would reset the connection, and the answer.
const LINGER: Duration = Duration::from_secs(30);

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
}

/// A request of which more bytes may come.
pub struct Unfinished(Arc<Position>, u64);

impl Unfinished {
    /// Does nothing if hyper has read another request meanwhile.
    pub fn finish(&self) {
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
    let wire = Wire::new(stream, position.clone(), hints.clone());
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
        let (connection, request) = (own.clone(), request.map(|body| RequestBody::Http1(body, of_body)));
        async move {
            let answer = request::answer(proxy, connection, request, hints.as_ref()).await;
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
        it.graceful_shutdown()
    })
    .await;
}

/// Finds the first line of a request. One that is pipelined is left as it is, as only hyper knows where it begins.
struct RequestLines {
    position: Arc<Position>,
    /// The bytes that are known to have no end of a line.
    searched: usize,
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
        let line = &data[..end.map_or(0, |end| searched + end)];
        let is_request = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
        match escape(line).filter(|_| is_request) {
            Some(mended) => Step::Replace(line.len(), mended),
            None => Step::Pass(data.len()),
        }
    }
}

/// The client's connection as hyper sees it.
struct Wire<S> {
    stream: S,
    mender: Mender<RequestLines>,
    position: Arc<Position>,
    hints: Arc<Hints>,
    /// Of interim answers.
    unsent: Vec<u8>,
    linger: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncWrite + Unpin> Wire<S> {
    fn new(stream: S, position: Arc<Position>, hints: Arc<Hints>) -> Self {
        let mender = Mender::new(
            RequestLines {
                position: position.clone(),
                searched: 0,
            },
            0,
        );
        Self {
            stream,
            mender,
            position,
            hints,
            unsent: Vec::new(),
            linger: None,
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
        let Self { mender, stream, .. } = self.get_mut();
        mender.poll_read(stream, context, into)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Wire<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context, data: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_write(context, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        data: &[IoSlice],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_write_vectored(context, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper calls this each time that it is polled and has written all that it has. So this is between two answers.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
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

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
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
        Mender::new(
            RequestLines {
                position,
                searched: 0,
            },
            0,
        )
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
