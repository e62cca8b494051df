//! Follows a call of gRPC to its end, as only its trailers tell whether it has failed.

use crate::protocol::outcome::{self, CANCELLED, Outcome, UNAVAILABLE, UNKNOWN};
use crate::protocol::upload::Progress;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming};
use hyper::{Response, StatusCode, Version};
use std::sync::Arc;

/// Tells its listeners the outcome when it is dropped.
pub struct GrpcCall {
    status: Option<u8>,
    upload: Option<Arc<Progress>>,
    listeners: Vec<Box<dyn FnOnce(Outcome) + Send + Sync>>,
}

impl GrpcCall {
    /// None if the header tells the outcome.
    pub fn of(response: &Response<Incoming>, upload: Option<&Arc<Progress>>) -> Option<Box<Self>> {
        let is_open = response.version() == Version::HTTP_2
            && response.status() == StatusCode::OK
            && outcome::is_grpc(response.headers())
            && outcome::grpc_status(response.headers()).is_none();
        is_open.then(|| {
            Box::new(Self {
                status: response.body().is_end_stream().then_some(UNKNOWN),
                upload: upload.cloned(),
                listeners: Vec::new(),
            })
        })
    }

    pub fn on_end(&mut self, listener: impl FnOnce(Outcome) + Send + Sync + 'static) {
        self.listeners.push(Box::new(listener));
    }

    /// `frame` has just been read from `body`.
    pub fn observe(&mut self, frame: &Option<hyper::Result<Frame<Bytes>>>, body: &Incoming) {
        let is_clients_fault = || self.upload.as_ref().is_some_and(|it| it.failure.get().is_some());
        let status = match frame {
            Some(Ok(frame)) => match frame.trailers_ref() {
                Some(trailers) => outcome::grpc_status(trailers).or(Some(UNKNOWN)),
                None => body.is_end_stream().then_some(UNKNOWN),
            },
            _ if is_clients_fault() => Some(CANCELLED),
            Some(Err(_)) => Some(UNAVAILABLE),
            None => Some(UNKNOWN),
        };
        self.status = self.status.or(status);
    }
}

impl Drop for GrpcCall {
    fn drop(&mut self) {
        let outcome = Outcome {
            status: StatusCode::OK,
            // its client has left before the end
            grpc_status: self.status.or(Some(CANCELLED)),
            has_expired: false,
        };
        for listener in self.listeners.drain(..) {
            listener(outcome);
        }
    }
}
