//! Bodies, which pass through in both directions as they come.

use crate::activity::OpenRequest;
use crate::compress::Compressor;
use crate::config::Route;
use crate::connections::Exchange;
use crate::inflow::Inflow;
use crate::upstream::{Lease, Sender};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Sleep, sleep};

/// The longest pause in an upload, except in one of gRPC, unless the route has its own.
const UPLOAD_PAUSE: Duration = Duration::from_secs(60);

type Error = Box<dyn std::error::Error + Send + Sync>;
type Polled = Poll<Option<Result<Frame<Bytes>, Error>>>;

/// The body of a request, as it comes from the client.
pub enum RequestBody {
    Http1(Incoming, Arc<Inflow>),
    /// With the bytes that are still to come, if the client has said so.
    Http2(h2::RecvStream, Option<u64>),
}

impl RequestBody {
    /// Whether it may be larger than a form.
    pub fn is_upload(&self) -> bool {
        let length = match self {
            Self::Http1(body, _) => body.size_hint().exact(),
            Self::Http2(stream, left) => left.or(stream.is_end_stream().then_some(0)),
        };
        length.is_none_or(|bytes| bytes > 64 << 10)
    }

    /// Fields after the body are dropped, as they would get past the checks of the header.
    pub fn poll_data(&mut self, context: &mut Context) -> Poll<Result<Option<Bytes>, Error>> {
        let data = match self {
            Self::Http1(body, inflow) => ready!(inflow.poll_data(body, context))?,
            Self::Http2(stream, left) => {
                let data = ready!(stream.poll_data(context)).transpose()?;
                let length = data.as_ref().map_or(0, Bytes::len);
                // it fails only if the stream has ended
                let _ = stream.flow_control().release_capacity(length);
                *left = left.map(|left| left.saturating_sub(length as u64));
                data
            }
        };
        Poll::Ready(Ok(data))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Http1(body, _) => body.is_end_stream(),
            Self::Http2(stream, _) => stream.is_end_stream(),
        }
    }

    pub fn size_hint(&self) -> SizeHint {
        match self {
            Self::Http1(body, _) => body.size_hint(),
            Self::Http2(_, left) => left.map(SizeHint::with_exact).unwrap_or_default(),
        }
    }
}

/// The body of a request to a task; the default is none.
#[derive(Default)]
pub struct Upload(Option<Box<Flow>>);

struct Flow {
    body: RequestBody,
    /// Bytes that may still come.
    allowed: u64,
    max_pause: Option<Duration>,
    pause: Option<Pin<Box<Sleep>>>,
    progress: Arc<Progress>,
}

#[derive(Default)]
pub struct Progress {
    pub has_ended: AtomicBool,
    /// Whether the task has taken all that has come, and more is to come.
    awaits_client: AtomicBool,
    /// Whether the task has taken a part since the last look.
    has_moved: AtomicBool,
    /// The answer for a client whose upload has failed.
    pub failure: OnceLock<StatusCode>,
}

impl Progress {
    /// Whether the task has taken nothing since the last look, though the client has more.
    pub fn is_held_up(&self) -> bool {
        !self.has_moved.swap(false, Relaxed) && !self.awaits_client.load(Relaxed)
    }
}

impl Upload {
    pub fn new(body: RequestBody, route: &Route, is_grpc: bool) -> Self {
        Self((!body.is_end_stream()).then(|| {
            Box::new(Flow {
                body,
                allowed: if route.max_body == 0 {
                    u64::MAX
                } else {
                    route.max_body
                },
                max_pause: match route.client_timeout_seconds {
                    0 => (!is_grpc).then_some(UPLOAD_PAUSE),
                    seconds => Some(Duration::from_secs(seconds.into())),
                },
                pause: None,
                progress: Arc::default(),
            })
        }))
    }

    /// None without a body.
    pub fn progress(&self) -> Option<Arc<Progress>> {
        self.0.as_ref().map(|flow| flow.progress.clone())
    }
}

impl Flow {
    fn fail(&self, status: StatusCode) -> Polled {
        let _ = self.progress.failure.set(status);
        Poll::Ready(Some(Err(status.as_str().into())))
    }
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.progress.has_ended.store(true, Relaxed);
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context) -> Polled {
        let Some(flow) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let polled = flow.body.poll_data(context);
        flow.progress.awaits_client.store(polled.is_pending(), Relaxed);
        let Poll::Ready(data) = polled else {
            let Some(max_pause) = flow.max_pause else {
                return Poll::Pending;
            };
            let pause = flow.pause.get_or_insert_with(|| Box::pin(sleep(max_pause)));
            ready!(pause.as_mut().poll(context));
            return flow.fail(StatusCode::REQUEST_TIMEOUT);
        };
        flow.pause = None;
        flow.progress.has_moved.store(true, Relaxed);
        match data {
            Ok(None) => Poll::Ready(None),
            Err(_) => flow.fail(StatusCode::BAD_REQUEST),
            Ok(Some(data)) => match flow.allowed.checked_sub(data.len() as u64) {
                None => flow.fail(StatusCode::PAYLOAD_TOO_LARGE),
                Some(rest) => {
                    flow.allowed = rest;
                    Poll::Ready(Some(Ok(Frame::data(data))))
                }
            },
        }
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|flow| flow.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.0
            .as_ref()
            .map_or(SizeHint::with_exact(0), |flow| flow.body.size_hint())
    }
}

/// The body of an answer.
#[derive(Default)]
pub struct Download {
    text: Option<Bytes>,
    source: Option<Source>,
    pub compressor: Option<Box<Compressor>>,
    pub exchange: Option<Exchange>,
}

struct Source {
    body: Incoming,
    has_ended: bool,
    /// Whether a broken connection counts as its end.
    may_break: bool,
    lease: Lease,
    _open: OpenRequest,
    /// One of HTTP/1.1 goes back to the pool if the body is read to its end.
    sender: Option<Sender>,
}

impl Download {
    pub fn text(text: impl Into<Bytes>) -> Self {
        Self {
            text: Some(text.into()),
            ..Self::default()
        }
    }

    pub fn forwarded(
        body: Incoming,
        may_break: bool,
        lease: Lease,
        open: OpenRequest,
        sender: Sender,
    ) -> Self {
        let source = Source {
            body,
            has_ended: false,
            may_break,
            lease,
            _open: open,
            sender: Some(sender),
        };
        Self {
            source: Some(source),
            ..Self::default()
        }
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        if let Some(sender @ Sender::Http1(_)) = self
            .sender
            .take()
            .filter(|_| self.has_ended || self.body.is_end_stream())
        {
            self.lease.0.keep(sender);
        }
    }
}

impl Download {
    fn poll_plain(&mut self, context: &mut Context) -> Polled {
        let Some(source) = &mut self.source else {
            return Poll::Ready(self.text.take().map(|text| Ok(Frame::data(text))));
        };
        let polled = match Pin::new(&mut source.body).poll_frame(context) {
            Poll::Ready(Some(Err(_))) if source.may_break => Poll::Ready(None),
            polled => polled,
        };
        source.has_ended = matches!(polled, Poll::Ready(None));
        if let Some(exchange) = &mut self.exchange {
            exchange.set_unread(false);
            exchange.set_unread(polled.is_ready());
        }
        polled.map_err(Error::from)
    }

    fn has_plain_ended(&self) -> bool {
        self.source
            .as_ref()
            .map_or(self.text.is_none(), |source| source.body.is_end_stream())
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context) -> Polled {
        if self.compressor.as_ref().is_some_and(|it| it.has_ended) {
            return Poll::Ready(None);
        }
        let frame = ready!(self.poll_plain(context));
        let is_last = self.compressor.is_some() && self.has_plain_ended();
        let Some(compressor) = &mut self.compressor else {
            return Poll::Ready(frame);
        };
        let data = frame.transpose()?.and_then(|frame| frame.into_data().ok());
        let packed = compressor.compress(data.as_deref().unwrap_or_default(), is_last || data.is_none())?;
        Poll::Ready(Some(Ok(Frame::data(packed))))
    }

    fn is_end_stream(&self) -> bool {
        self.compressor
            .as_ref()
            .map_or_else(|| self.has_plain_ended(), |it| it.has_ended)
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            _ if self.compressor.is_some() => SizeHint::default(),
            Some(source) => source.body.size_hint(),
            None => SizeHint::with_exact(self.text.as_ref().map_or(0, Bytes::len) as u64),
        }
    }
}
