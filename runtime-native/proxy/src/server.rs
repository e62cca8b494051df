//! Accepts connections, finds out their client and their protocol, and closes those that are of no more use.

use crate::connections::{Connection, Use};
use crate::proxy::Proxy;
use crate::proxy_protocol::Told;
use crate::refusals::Refusal;
use crate::sockets::{self, Role};
use crate::{http1, http2, lock, peer_tls, proxy_protocol, tls};
use std::future::poll_fn;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, RawFd};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// For each step until a connection's first request has its header: the PROXY protocol, the handshake, the header itself.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for another proxy's handshake, and for a connection that is only there to be refused.
const SHORT_START_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two looks at a connection. It ends after one to two of these without a request.
const IDLE: Duration = Duration::from_secs(65);
/// That of a proxy in front lasts longer than it keeps them: up to 15 minutes.
const IDLE_OF_TRUSTED: Duration = Duration::from_secs(16 * 60);
/// For the last words on a connection that is being closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0";
pub const MAX_HEADER_BYTES: usize = 64 << 10;
pub const MAX_BUFFER_BYTES: usize = 128 << 10;
pub const STREAM_WINDOW: u32 = 256 << 10;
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
        if let (Some(connection), Ok(stream)) =
            (admit(proxy, role, address.ip().to_canonical()), stream.into_std())
        {
            proxy.workers.spawn(async move {
                open(proxy, connection, stream).await;
            });
        }
    }
}

fn admit(proxy: &'static Proxy, role: Role, address: IpAddr) -> Option<Arc<Connection>> {
    let is_trusted = proxy.table().trusted_proxies.contains(address);
    proxy.connections.admit(role, address, is_trusted)
}

fn start_timeout(connection: &Connection) -> Duration {
    if connection.is_surplus {
        SHORT_START_TIMEOUT
    } else {
        START_TIMEOUT
    }
}

/// The futures are boxed, so that an idle connection has only the memory of the step that it is in.
async fn open(
    proxy: &'static Proxy,
    mut connection: Arc<Connection>,
    stream: std::net::TcpStream,
) -> Option<()> {
    let mut stream = TcpStream::from_std(stream).ok()?;
    let (role, socket, limit) = (connection.role, stream.as_raw_fd(), start_timeout(&connection));
    if connection.is_trusted && role != Role::Peers {
        let told = Box::pin(timeout(limit, proxy_protocol::client(&mut stream))).await;
        match told.ok()? {
            Ok(Told::Client(client)) => connection = admit(proxy, role, client)?,
            Ok(Told::NoClient) => Arc::get_mut(&mut connection)?.hides_client = true,
            Ok(Told::Nothing) => {}
            Err(_) => {
                Box::pin(Refusal::BrokenProxy.send(stream)).await;
                return None;
            }
        }
    }
    let secured = match role {
        Role::Http => {
            let is_http2 = Box::pin(timeout(limit, sockets::begins_with(&stream, HTTP2_PREFACE))).await;
            match is_http2.ok()?.ok()? {
                true => Box::pin(http2::serve(proxy, connection, socket, stream)).await,
                false => Box::pin(http1::serve(proxy, connection, socket, stream)).await,
            }
            return Some(());
        }
        Role::Https => {
            let end = Instant::now() + limit;
            let refusal = Box::pin(timeout_at(end, Refusal::instead_of_tls(&stream))).await;
            if let Some(refusal) = refusal.ok()?.ok()? {
                Box::pin(refusal.send(stream)).await;
                return None;
            }
            Box::pin(timeout_at(end, tls::accept(proxy, stream))).await
        }
        Role::Peers => Box::pin(timeout(SHORT_START_TIMEOUT, peer_tls::accept(proxy, stream))).await,
    };
    let stream = secured.ok()??;
    match stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        true => Box::pin(http2::serve(proxy, connection, socket, stream)).await,
        false => Box::pin(http1::serve(proxy, connection, socket, stream)).await,
    }
    Some(())
}

/// Serves a connection until it ends or is of no more use. `has_begun`: whether a header has begun since the last call.
pub async fn watch<F: Future>(
    connection: &Connection,
    socket: RawFd,
    mut served: Pin<&mut F>,
    flush: impl Fn(&mut Context) + Sync,
    retired: impl Future<Output = ()>,
    has_begun: impl Fn() -> bool,
    shut_down: impl Fn(),
) {
    let serve = |served: Pin<&mut F>, context: &mut Context| {
        let polled = served.poll(context).map(drop);
        flush(context);
        polled
    };
    let (mut next_look, mut retired) = (pin!(sleep(start_timeout(connection))), pin!(retired));
    let (mut is_closing, mut acknowledged, mut quiet) = (false, None, Duration::ZERO);
    let mut had_ended = false;
    loop {
        tokio::select! {
            biased;
            () = poll_fn(|context| serve(served.as_mut(), context)) => return,
            () = &mut retired, if !is_closing => {
                is_closing = true;
                shut_down();
            }
            () = &mut next_look => {
                // The kernel's buffers take a slow client minutes to read, in which the proxy has nothing to write.
                let before = acknowledged.replace(sockets::bytes_acknowledged(socket));
                let is_moving = has_begun() || before != acknowledged;
                let found = match connection.look() {
                    // If the socket were closed, the client's next byte would discard the rest of its answer.
                    Use::Idle if sockets::has_unsent(socket) => Use::Stalled,
                    Use::Active if had_ended && sockets::has_unsent(socket) => Use::Stalled,
                    found => found,
                };
                let limit = match found {
                    _ if connection.is_surplus => return,
                    // Behind a further request, or a body that the task does not take, nothing reads that the client has gone.
                    Use::Active if had_ended && !is_moving => return,
                    Use::Idle if before.is_none() => break,
                    Use::Idle if !is_moving => if connection.is_trusted { IDLE_OF_TRUSTED } else { IDLE },
                    Use::Stalled if !is_moving && connection.role != Role::Peers => connection.client_timeout(),
                    _ => Duration::MAX,
                };
                had_ended = sockets::has_ended(socket);
                quiet = if limit == Duration::MAX { Duration::ZERO } else { quiet + IDLE };
                if quiet >= limit {
                    break;
                }
                next_look.as_mut().reset(Instant::now() + IDLE);
            }
        }
    }
    shut_down();
    // a request may have come at the last moment
    while timeout(CLOSE_TIMEOUT, poll_fn(|context| serve(served.as_mut(), context)))
        .await
        .is_err()
        && matches!(connection.look(), Use::Active)
        && !sockets::has_ended(socket)
    {}
}
