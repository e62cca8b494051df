//! Bodies, which pass through in both directions as they come.

use crate::connections::Exchange;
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

/// The longest pause in an upload, except in one of gRPC.
const UPLOAD_PAUSE: Duration = Duration::from_secs(60);

type Error = Box<dyn std::error::Error + Send + Sync>;
type Polled = Poll<Option<Result<Frame<Bytes>, Error>>>;

/// The body of a request; the default is none.
#[derive(Default)]
pub struct Upload(Option<Box<Flow>>);

struct Flow {
    body: Incoming,
    /// Bytes that may still come.
    allowed: u64,
    may_pause: bool,
    pause: Option<Pin<Box<Sleep>>>,
    progress: Arc<Progress>,
}

#[derive(Default)]
pub struct Progress {
    pub has_ended: AtomicBool,
    /// The answer for a client whose upload has failed.
    pub failure: OnceLock<StatusCode>,
}

impl Upload {
    /// `limit`: 0 for none.
    pub fn new(body: Incoming, limit: u64, may_pause: bool) -> Self {
        Self((!body.is_end_stream()).then(|| {
            Box::new(Flow {
                body,
                allowed: if limit == 0 { u64::MAX } else { limit },
                may_pause,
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
        let Poll::Ready(frame) = Pin::new(&mut flow.body).poll_frame(context) else {
            if flow.may_pause {
                return Poll::Pending;
            }
            let pause = flow.pause.get_or_insert_with(|| Box::pin(sleep(UPLOAD_PAUSE)));
            ready!(pause.as_mut().poll(context));
            return flow.fail(StatusCode::REQUEST_TIMEOUT);
        };
        flow.pause = None;
        match frame {
            None => Poll::Ready(None),
            Some(Err(_)) => flow.fail(StatusCode::BAD_REQUEST),
            // Fields after the body would get past the checks of the header.
            Some(Ok(frame)) if frame.is_trailers() => Poll::Ready(None),
            Some(Ok(frame)) => match flow
                .allowed
                .checked_sub(frame.data_ref().map_or(0, Bytes::len) as u64)
            {
                None => flow.fail(StatusCode::PAYLOAD_TOO_LARGE),
                Some(rest) => {
                    flow.allowed = rest;
                    Poll::Ready(Some(Ok(frame)))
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
    pub exchange: Option<Exchange>,
}

struct Source {
    body: Incoming,
    has_ended: bool,
    lease: Lease,
    /// Goes back to the pool if the body is read to its end.
    sender: Option<Sender>,
}

impl Download {
    pub fn text(text: impl Into<Bytes>) -> Self {
        Self {
            text: Some(text.into()),
            ..Self::default()
        }
    }

    pub fn forwarded(body: Incoming, lease: Lease, sender: Option<Sender>) -> Self {
        let source = Source {
            body,
            has_ended: false,
            lease,
            sender,
        };
        Self {
            source: Some(source),
            ..Self::default()
        }
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        if let Some(sender) = self
            .sender
            .take()
            .filter(|_| self.has_ended || self.body.is_end_stream())
        {
            self.lease.0.keep(sender);
        }
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context) -> Polled {
        let Some(source) = &mut self.source else {
            return Poll::Ready(self.text.take().map(|text| Ok(Frame::data(text))));
        };
        let polled = Pin::new(&mut source.body).poll_frame(context);
        source.has_ended = matches!(polled, Poll::Ready(None));
        if let Some(exchange) = &mut self.exchange {
            exchange.set_unread(false);
            exchange.set_unread(polled.is_ready());
        }
        polled.map_err(Error::from)
    }

    fn is_end_stream(&self) -> bool {
        self.source
            .as_ref()
            .map_or(self.text.is_none(), |source| source.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Some(source) => source.body.size_hint(),
            None => SizeHint::with_exact(self.text.as_ref().map_or(0, Bytes::len) as u64),
        }
    }
}
