//! Serves a connection by HTTP/1. hyper alone decides where requests begin and end.

mod rejected;
#[cfg(test)]
mod tests;
mod wire;

use crate::counters::connections::{Connection, Exchange};
use crate::protocol::limits::{MAX_BUFFER_BYTES, MAX_FIELDS, MAX_HEADER_BYTES};
use crate::protocol::refusals::Refusal;
use crate::protocol::upload::RequestBody;
use crate::response::answers::Answer;
use crate::routing::request;
use crate::server::watch::watch;
use crate::state::proxy::Proxy;
use crate::system::sockets::{self, Role};
use hyper::body::{Body, Incoming};
use hyper::header::UPGRADE;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Request, StatusCode, Version};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::future::poll_fn;
use std::os::fd::RawFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite};
use wire::Wire;

/// A retired process does not close an idle connection, on which a request may be under way. Its next answer closes it.
/// That is different if it has no answer to give, as on a node that was removed: the client is to connect to another one.
pub async fn serve<S>(proxy: &'static Proxy, connection: Arc<Connection>, socket: RawFd, stream: S)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let wire = Box::new(Wire::new(stream, socket, connection.clone()));
    let shared = &*wire.shared.clone();
    let served = pin!(serve_requests(wire, move |exchange, request| {
        let hints = (request.version() == Version::HTTP_11).then_some(&shared.hints);
        request::answer(proxy, exchange, request, hints)
    }));
    let is_sending = || shared.has_begun.swap(false, Relaxed);
    let (flush, retired) = (|_: &mut Context| {}, proxy.out_of_service());
    watch(&connection, socket, served, flush, retired, is_sending, || {
        shared.is_overdue.store(true, Relaxed)
    })
    .await;
}

async fn serve_requests<S, F>(
    mut wire: Box<Wire<S>>,
    answer: impl Fn(Exchange, Request<RequestBody>) -> F + Copy + Unpin,
) where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = Answer>,
{
    let (shared, connection, socket) = (&*wire.shared.clone(), &wire.connection.clone(), wire.socket);
    let service = service_fn(move |request: Request<Incoming>| {
        shared.is_answering.store(true, Relaxed);
        shared.has_new_request.store(true, Relaxed);
        shared.inflow.begin(request.body());
        let (asks_upgrade, version) = (request.headers().contains_key(UPGRADE), request.version());
        let request = request.map(|body| RequestBody::Http1(body, shared.inflow.clone()));
        let exchange = Exchange::begin(connection.clone());
        async move {
            let answer = answer(exchange, request).await;
            if !shared.hints.is_empty() {
                // hyper flushes meanwhile
                tokio::task::yield_now().await;
                shared.hints.clear();
            }
            if asks_upgrade && answer.status() == StatusCode::SWITCHING_PROTOCOLS {
                shared.is_upgraded.store(true, Relaxed);
            }
            if version == Version::HTTP_10 && answer.body().size_hint().exact().is_none() {
                shared.ends_by_close.store(true, Relaxed);
                sockets::reset_on_close(socket, true);
            }
            Ok::<_, Infallible>(answer)
        }
    });
    let has_unread = loop {
        let mut served = builder(connection.role)
            .serve_connection(TokioIo::new(wire), service)
            .with_upgrades();
        // None: overdue between two requests.
        let outcome = poll_fn(|context| {
            let polled = Pin::new(&mut served).poll(context);
            if polled.is_ready() || !shared.is_overdue.load(Relaxed) {
                return polled.map(Some);
            }
            shared.is_overdue.store(false, Relaxed);
            if !shared.is_answering.load(Relaxed) && !shared.inflow.has_unread_body() {
                return Poll::Ready(None);
            }
            Pin::new(&mut served).graceful_shutdown();
            Pin::new(&mut served).poll(context).map(Some)
        })
        .await;
        // After an upgrade, the connection has another owner.
        let Some(parts) = served.into_parts() else { return };
        wire = parts.io.into_inner();
        let has_unread = !parts.read_buf.trim_ascii().is_empty();
        match outcome {
            None if has_unread => wire.refuse(Refusal::SlowHeader),
            Some(Err(error)) if wire.has_rejected => match rejected::recover(&error, &parts.read_buf) {
                Ok(repaired) => {
                    wire.rewind(repaired);
                    // A pipeline of such requests must not hold the thread.
                    tokio::task::yield_now().await;
                    continue;
                }
                Err(refusal) => wire.refuse(refusal),
            },
            Some(_) if !wire.is_shut_down => return,
            _ => {}
        }
        break has_unread;
    };
    // the client has gone, or does not stop sending
    let _ = Box::pin(wire.close(has_unread)).await;
}

fn builder(role: Role) -> Builder {
    // Between nodes, a request has some fields more.
    let room = if role == Role::Peers { 2 } else { 1 };
    let mut builder = Builder::new();
    builder
        .max_buf_size(MAX_BUFFER_BYTES * room)
        .max_header_size(MAX_HEADER_BYTES * room)
        .max_headers(MAX_FIELDS * room);
    builder
}
