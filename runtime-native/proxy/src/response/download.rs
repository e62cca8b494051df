//! The bodies of responses, which pass through as they come.

use crate::counters::activity::OpenRequest;
use crate::counters::connections::Exchange;
use crate::protocol::upload::{Error, Polled};
use crate::response::call::GrpcCall;
use crate::response::compressor::Compressor;
use crate::upstream::{Lease, Sender};
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::header::HeaderValue;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// The body of an answer.
#[derive(Default)]
pub struct Download {
    text: Option<Bytes>,
    source: Option<Source>,
    pub compressor: Option<Box<Compressor>>,
    pub exchange: Option<Exchange>,
    /// Also for the proxy's own answer about a task that has failed.
    pub served_by: Option<ServedBy>,
    pub call: Option<Box<GrpcCall>>,
}

/// A task, and the version of its service's spec.
#[derive(Clone)]
pub struct ServedBy {
    pub task: HeaderValue,
    pub version: u64,
}

impl ServedBy {
    /// For the proxy that the client has asked.
    pub fn to_field(&self) -> Option<HeaderValue> {
        HeaderValue::try_from(format!("{}/{}", self.task.to_str().ok()?, self.version)).ok()
    }

    pub fn from_field(field: &HeaderValue) -> Option<Self> {
        let (task, version) = field.to_str().ok()?.split_once('/')?;
        Some(Self {
            task: task.parse().ok()?,
            version: version.parse().ok()?,
        })
    }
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
        if let (Some(call), Poll::Ready(frame)) = (&mut self.call, &polled) {
            call.observe(frame, &source.body);
        }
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
