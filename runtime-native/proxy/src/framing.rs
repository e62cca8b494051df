//! Follows the requests on a connection of HTTP/1, so that hyper gets them one at a time and each with a mended URL.
//!
//! hyper alone decides what is valid and how long a body is. For all that it accepts, this finds the same ends.

use crate::mend::{Scan, Step, escape};
use crate::refusals::{Refusal, is_request_line};
use crate::server::MAX_HEADER_BYTES;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Values of `Position::body` beside a length plus one. hyper accepts no length that is so large.
const UNTOLD: u64 = 0;
const CHUNKED: u64 = u64::MAX;

/// What hyper's side of a connection and its bytes' side tell each other.
#[derive(Default)]
pub struct Position {
    body: AtomicU64,
    /// Whether a header has begun since the connection was last looked at.
    pub has_begun: AtomicBool,
    /// From a request until all of its answer is written. What hyper writes at other times is a refusal of its own.
    pub is_answering: AtomicBool,
    pub is_upgraded: AtomicBool,
    /// Whether only the end of the connection ends the answer. Until all is written, that end is a reset.
    pub ends_by_close: AtomicBool,
    /// Whether the connection is to be closed, as the client has taken too long.
    pub is_overdue: AtomicBool,
}

impl Position {
    /// hyper has read a header. A body without a length is in chunks.
    pub fn begin_answer(&self, body_length: Option<u64>) {
        let body = body_length.map_or(CHUNKED, |length| length + 1);
        self.body.store(body, Relaxed);
        self.is_answering.store(true, Relaxed);
    }
}

/// What the client's next bytes are.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    /// With the number of bytes that are known to have no end of a line.
    FirstLine(usize),
    Fields {
        is_line_empty: bool,
    },
    /// hyper has yet to say which.
    Body,
    ChunkSize(usize),
    /// The rest of the line that has the size.
    ChunkLine(usize),
    Trailer {
        is_line_empty: bool,
    },
}

pub struct Requests {
    position: Arc<Position>,
    part: Part,
    /// Of the last one's first line.
    pub flaw: Option<Refusal>,
}

impl Requests {
    pub fn new(position: Arc<Position>) -> Self {
        Self {
            position,
            part: Part::FirstLine(0),
            flaw: None,
        }
    }

    pub fn is_in_header(&self) -> bool {
        match self.part {
            Part::FirstLine(searched) => searched > 0,
            Part::Fields { .. } => true,
            Part::Body => self.position.body.load(Relaxed) == UNTOLD,
            Part::ChunkSize(_) | Part::ChunkLine(_) | Part::Trailer { .. } => false,
        }
    }

    /// Apart from bytes that are being passed.
    pub fn is_between(&self) -> bool {
        self.part == Part::FirstLine(0) || (self.part == Part::Body && self.position.body.load(Relaxed) == 1)
    }

    fn first_line(&mut self, data: &[u8], searched: usize) -> (Part, Step) {
        // The answer may be an upgrade, after which these bytes are no request.
        if self.position.is_answering.load(Relaxed) {
            return (self.part, Step::Pause);
        }
        // some clients send an empty line after a body
        let blank = data.iter().take_while(|byte| is_line_end(byte)).count();
        if blank > 0 {
            return (self.part, Step::Replace(blank, Vec::new()));
        }
        self.position.has_begun.store(true, Relaxed);
        let end = data[searched..]
            .iter()
            .position(|byte| !matches!(byte, b' '..=b'~' | 0x80..));
        if end.is_none() && data.len() < MAX_HEADER_BYTES {
            return (Part::FirstLine(data.len()), Step::Wait);
        }
        let line = &data[..end.map_or(data.len(), |end| searched + end)];
        let mended = escape(line).filter(|_| is_request_line(line));
        self.flaw = Refusal::of_line(mended.as_deref().unwrap_or(line), data);
        let step = mended.map_or(Step::Pass(line.len()), |it| Step::Replace(line.len(), it));
        (Part::Fields { is_line_empty: false }, step)
    }
}

fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

impl Scan for Requests {
    fn step(&mut self, data: &[u8]) -> Step {
        if self.position.is_upgraded.load(Relaxed) {
            return Step::Pass(data.len());
        }
        let line_end = || data.iter().position(|byte| *byte == b'\n');
        let (part, step) = match self.part {
            Part::FirstLine(searched) => self.first_line(data, searched),
            Part::Fields { is_line_empty } => {
                let end = line_end();
                let line = &data[..end.unwrap_or(data.len())];
                let is_empty = is_line_empty && line.iter().all(|byte| *byte == b'\r');
                let part = match is_empty && end.is_some() {
                    true => Part::Body,
                    false => Part::Fields {
                        is_line_empty: is_empty || end.is_some(),
                    },
                };
                (part, Step::Pass(end.map_or(data.len(), |end| end + 1)))
            }
            Part::Body => match self.position.body.swap(UNTOLD, Relaxed) {
                UNTOLD => (Part::Body, Step::Pause),
                CHUNKED => (Part::ChunkSize(0), Step::Pass(0)),
                told => (Part::FirstLine(0), Step::Pass((told - 1) as usize)),
            },
            Part::ChunkSize(size) => match char::from(data[0]).to_digit(16) {
                Some(digit) => (
                    Part::ChunkSize(size.saturating_mul(16) | digit as usize),
                    Step::Pass(1),
                ),
                None => (Part::ChunkLine(size), Step::Pass(0)),
            },
            Part::ChunkLine(size) => match line_end() {
                None => (self.part, Step::Pass(data.len())),
                Some(end) if size == 0 => (Part::Trailer { is_line_empty: true }, Step::Pass(end + 1)),
                // with the line's end after the data
                Some(end) => (Part::ChunkSize(0), Step::Pass(size.saturating_add(end + 3))),
            },
            Part::Trailer { is_line_empty } => match data[0] {
                // A proxy in front may end the request at a bare line feed, while hyper reads on into the next one. Two returns
                // make hyper refuse it.
                b'\n' => (self.part, Step::Replace(1, b"\r\r".into())),
                b'\r' if is_line_empty => (Part::FirstLine(0), Step::Pass(2)),
                b'\r' => (Part::Trailer { is_line_empty: true }, Step::Pass(2)),
                _ => {
                    let length = data.iter().position(is_line_end).unwrap_or(data.len());
                    (Part::Trailer { is_line_empty: false }, Step::Pass(length))
                }
            },
        };
        self.part = part;
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mend::Mender;
    use hyper::body::{Body, Incoming};
    use hyper::service::service_fn;
    use hyper::{Request, Response};
    use hyper_util::rt::TokioIo;
    use std::future::poll_fn;
    use std::io;
    use std::pin::Pin;
    use std::sync::Mutex;
    use std::task::{Context, Poll};
    use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

    /// Gives its bytes in parts of a size.
    struct Parts(&'static [u8], usize);

    impl AsyncRead for Parts {
        fn poll_read(mut self: Pin<&mut Self>, _: &mut Context, into: &mut ReadBuf) -> Poll<io::Result<()>> {
            let (part, rest) = self.0.split_at(self.1.min(self.0.len()));
            into.put_slice(part);
            self.0 = rest;
            Poll::Ready(Ok(()))
        }
    }

    struct Mended(Mender<Requests>, Parts);

    impl AsyncRead for Mended {
        fn poll_read(
            self: Pin<&mut Self>,
            context: &mut Context,
            into: &mut ReadBuf,
        ) -> Poll<io::Result<()>> {
            let Self(mender, parts) = self.get_mut();
            context.waker().wake_by_ref();
            mender.poll_read(parts, context, into)
        }
    }

    /// The URL and the body of each whole request that hyper reads.
    async fn read_by_hyper(parts: Parts) -> Vec<String> {
        let (position, seen) = (Arc::<Position>::default(), Mutex::new(Vec::new()));
        let mended = Mended(Mender::new(Requests::new(position.clone()), 0), parts);
        let service = service_fn(|mut request: Request<Incoming>| {
            position.begin_answer(request.body().size_hint().exact());
            let (position, seen) = (&position, &seen);
            async move {
                let mut text = format!("{} ", request.uri());
                while let Some(frame) = poll_fn(|it| Pin::new(request.body_mut()).poll_frame(it)).await {
                    text += str::from_utf8(&frame?.into_data().unwrap_or_default()).unwrap();
                }
                seen.lock().unwrap().push(text);
                position.is_answering.store(false, Relaxed);
                Ok::<_, hyper::Error>(Response::new(String::new()))
            }
        });
        let stream = TokioIo::new(tokio::io::join(mended, tokio::io::sink()));
        let mut builder = hyper::server::conn::http1::Builder::new();
        let served = builder.half_close(true).serve_connection(stream, service);
        if served.await.is_err() {
            seen.lock().unwrap().push("refused".into());
        }
        seen.into_inner().unwrap()
    }

    #[tokio::test]
    async fn mends_the_url_of_each_request_however_it_comes_and_no_body() {
        let sent = b"POST /?\"1 HTTP/1.1\r\nContent-Length: 21\r\n\r\n\r\n\r\nGET /?\" HTTP/1.1\n\r\n\
            POST /?\"2 HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n\
            5;a=b\r\n0\r\n\r\n\r\n012 \r\nGET /?\" HTTP/1.1\r\n\r\n0\r\nA: b\r\n\r\n\
            GET /?\"3 HTTP/1.1\nA: b\n\n\
            GET /?\"4 HTTP/1.1\r\n\r\n";
        let expected = [
            "/?%221 \r\n\r\nGET /?\" HTTP/1.1\n",
            "/?%222 0\r\n\r\nGET /?\" HTTP/1.1\r\n",
            "/?%223 ",
            "/?%224 ",
        ];
        for size in 1..=sent.len() {
            assert_eq!(read_by_hyper(Parts(sent, size)).await, expected, "{size}");
        }
    }

    #[tokio::test]
    async fn reads_no_request_after_chunks_whose_end_is_unclear() {
        let head = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
        for chunks in [
            "0\r\n\n",
            "0\r\nA: b\n\n",
            "0\r\nA: b\n\r\n",
            "0\r\nA: b\r\n\n",
            "0\r\n\r\r\n",
            "0\n\r\n",
            "1;a\nb\r\n0\r\n\r\n",
            "1\r\na\n0\r\n\r\n",
            "1\r\nabc0\r\n\r\n",
            "\r\n\r\n",
            "10000000000000000\r\n\r\n",
        ] {
            let sent = format!("{head}{chunks}GET /next HTTP/1.1\r\n\r\n")
                .leak()
                .as_bytes();
            for size in 1..=sent.len() {
                assert_eq!(
                    read_by_hyper(Parts(sent, size)).await,
                    ["refused"],
                    "{chunks:?} {size}"
                );
            }
        }
    }

    #[tokio::test]
    async fn changes_nothing_that_comes_before_an_upgrade_is_granted() {
        let position = Arc::<Position>::default();
        let mut mender = Mender::new(Requests::new(position.clone()), 0);
        assert_eq!(mender.mend(b"GET / HTTP/1.1\r\nUpgrade: a\r\n\r\n"), None);
        position.begin_answer(Some(0));
        let early = b"\r\nGET /?\" HTTP/1.1\r\n";
        assert_eq!(mender.mend(early), Some(Vec::new()));
        position.is_upgraded.store(true, Relaxed);
        let mut got = Vec::new();
        Mended(mender, Parts(b"", 1)).read_to_end(&mut got).await.unwrap();
        assert_eq!(got, early);
    }
}
