//! Accepts connections, and has hyper serve them.

use crate::batched::batched;
use crate::connections::{Connection, Use};
use crate::proxy::Proxy;
use crate::sockets::Role;
use crate::{lock, peer_tls, request, tls};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// For the header of a connection's first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// A connection ends after one to two of these without a request, or without reading. Longer than load balancers in front keep theirs.
const IDLE: Duration = Duration::from_secs(65);
/// For the last words on a connection that is being closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
pub const MAX_HEADER_BYTES: usize = 64 << 10;
pub const MAX_BUFFER_BYTES: usize = 128 << 10;
const MAX_STREAMS: u32 = 128;
/// All requests between two nodes share a connection.
const MAX_PEER_STREAMS: u32 = 20_000;
pub const STREAM_WINDOW: u32 = 256 << 10;
const CONNECTION_WINDOW: u32 = 1 << 20;
/// So large that streams which are not read cannot hold up those of other clients.
pub const SHARED_WINDOW: u32 = 1 << 30;

pub fn start(proxy: &'static Proxy) {
    for (role, listener) in &lock(&proxy.sockets).listeners {
        match listener.try_clone().and_then(TcpListener::from_std) {
            Ok(listener) => drop(tokio::spawn(accept(proxy, *role, listener))),
            Err(error) => eprintln!("creel-proxy: cannot accept connections: {error}"),
        }
    }
}

async fn accept(proxy: &'static Proxy, role: Role, listener: TcpListener) {
    let mut retired = proxy.retired.subscribe();
    loop {
        let accepted = tokio::select! {
            biased;
            _ = retired.wait_for(|retired| *retired) => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, address)) = accepted else {
            // out of files or memory
            sleep(Duration::from_millis(20)).await;
            continue;
        };
        let address = address.ip().to_canonical();
        let trusted = proxy.table().trusted_proxies.contains(address);
        if let (Some(connection), Ok(stream)) =
            (proxy.connections.admit(role, address, trusted), stream.into_std())
        {
            proxy.workers.spawn(open(proxy, connection, stream));
        }
    }
}

/// The futures are boxed, so that an idle connection has only the memory of the step that it is in.
async fn open(proxy: &'static Proxy, connection: Arc<Connection>, stream: std::net::TcpStream) {
    let Ok(stream) = TcpStream::from_std(stream) else {
        return;
    };
    let secured = match connection.role {
        Role::Http => return Box::pin(serve_http1(proxy, connection, stream)).await,
        Role::Https => Box::pin(timeout(HANDSHAKE_TIMEOUT, tls::accept(proxy, stream))).await,
        Role::Peers => Box::pin(timeout(HANDSHAKE_TIMEOUT, peer_tls::accept(proxy, stream))).await,
    };
    let Ok(Some(stream)) = secured else { return };
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        Box::pin(serve_http2(proxy, connection, stream)).await;
    } else {
        Box::pin(serve_http1(proxy, connection, stream)).await;
    }
}

/// A retired process does not close an idle connection, on which a request may be under way. Its next answer closes it.
async fn serve_http1<S>(proxy: &'static Proxy, connection: Arc<Connection>, stream: S)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let own = connection.clone();
    let service = service_fn(move |request| request::answer(proxy, own.clone(), request));
    // Between nodes, a request has some fields more.
    let room = if connection.role == Role::Peers { 2 } else { 1 };
    let mut builder = http1::Builder::new();
    builder
        .max_buf_size(MAX_BUFFER_BYTES * room)
        .max_header_size(MAX_HEADER_BYTES * room);
    if connection.role == Role::Peers {
        builder.max_headers(MAX_FORWARDED_FIELDS);
    }
    let served = pin!(
        builder
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades()
    );
    let (flush, retired) = (|_: &mut Context| {}, std::future::pending());
    watch(&connection, served, flush, retired, |it| it.graceful_shutdown()).await;
}

/// hyper takes 100 fields from a client.
const MAX_FORWARDED_FIELDS: usize = 120;

async fn serve_http2<S>(proxy: &'static Proxy, connection: Arc<Connection>, stream: S)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let own = connection.clone();
    // Boxed, as hyper moves it several times.
    let service = service_fn(move |request| Box::pin(request::answer(proxy, own.clone(), request)));
    let is_peer = connection.role == Role::Peers;
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .max_header_list_size(MAX_HEADER_BYTES as u32 * if is_peer { 2 } else { 1 })
        .max_send_buf_size(MAX_BUFFER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(if is_peer { SHARED_WINDOW } else { CONNECTION_WINDOW })
        .max_concurrent_streams(if is_peer { MAX_PEER_STREAMS } else { MAX_STREAMS });
    if is_peer {
        // It passes on the resets of many clients.
        builder.max_pending_accept_reset_streams(MAX_PEER_STREAMS as usize);
    }
    let (stream, flush) = batched(stream);
    let served = pin!(builder.serve_connection(TokioIo::new(stream), service));
    // Another proxy is told by a field of an answer, so that none of its requests meets a GOAWAY.
    let retired = async {
        let _ = proxy
            .retired
            .subscribe()
            .wait_for(|retired| *retired && !is_peer)
            .await;
    };
    watch(&connection, served, flush, retired, |it| it.graceful_shutdown()).await;
}

/// Serves a connection until it ends or is of no more use.
async fn watch<F: Future>(
    connection: &Connection,
    mut served: Pin<&mut F>,
    flush: impl Fn(&mut Context) + Sync,
    retired: impl Future<Output = ()>,
    shut_down: fn(Pin<&mut F>),
) {
    let serve = |served: Pin<&mut F>, context: &mut Context| {
        let polled = served.poll(context).map(drop);
        flush(context);
        polled
    };
    let (mut next_look, mut retired) = (pin!(sleep(FIRST_REQUEST_TIMEOUT)), pin!(retired));
    let mut is_closing = false;
    loop {
        tokio::select! {
            biased;
            () = poll_fn(|context| serve(served.as_mut(), context)) => return,
            () = &mut retired, if !is_closing => {
                is_closing = true;
                shut_down(served.as_mut());
            }
            () = &mut next_look => match connection.look() {
                Use::Idle => break,
                Use::Stalled if connection.role != Role::Peers => return,
                _ => next_look.as_mut().reset(Instant::now() + IDLE),
            },
        }
    }
    shut_down(served.as_mut());
    // a request may have come at the last moment
    while timeout(CLOSE_TIMEOUT, poll_fn(|context| serve(served.as_mut(), context)))
        .await
        .is_err()
        && matches!(connection.look(), Use::Active)
    {}
}
