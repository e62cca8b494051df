//! Interim answers, such as 103 Early Hints, on their way from a task to the client.

use crate::lock;
use crate::protocol::headers;
use hyper::header::CONTENT_LENGTH;
use hyper::{Request, Response};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

/// Further ones are dropped while the client has not taken these.
const MAX_WAITING: usize = 8;

#[derive(Default)]
pub struct Hints(Mutex<(Vec<Response<()>>, Option<Waker>)>);

impl Hints {
    /// Collects the interim answers to a request by HTTP/1.1. 100 Continue is left to each connection.
    pub fn collect<B>(self: &Arc<Self>, request: &mut Request<B>) {
        let own = self.clone();
        hyper::ext::on_informational(request, move |interim| {
            let (waiting, waker) = &mut *lock(&own.0);
            if interim.status().as_u16() < 102 || waiting.len() >= MAX_WAITING {
                return;
            }
            let mut hint = Response::new(());
            *hint.status_mut() = interim.status();
            *hint.headers_mut() = interim.headers().clone();
            headers::remove_hop_by_hop(hint.headers_mut());
            hint.headers_mut().remove(CONTENT_LENGTH);
            waiting.push(hint);
            if let Some(waker) = waker.take() {
                waker.wake();
            }
        });
    }

    /// Those that wait. The next one wakes the caller.
    pub fn take(&self, context: &Context) -> Vec<Response<()>> {
        let (waiting, waker) = &mut *lock(&self.0);
        if !waker
            .as_ref()
            .is_some_and(|known| known.will_wake(context.waker()))
        {
            *waker = Some(context.waker().clone());
        }
        std::mem::take(waiting)
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.0).0.is_empty()
    }

    pub fn clear(&self) {
        lock(&self.0).0.clear();
    }
}
