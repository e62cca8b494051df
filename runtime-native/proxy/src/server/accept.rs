//! Accepts connections, and finds out their client and their protocol.

use crate::counters::connections::Connection;
use crate::lock;
use crate::protocol::proxy_protocol::{self, Told};
use crate::protocol::refusals::Refusal;
use crate::server::watch::{SHORT_START_TIMEOUT, start_timeout};
use crate::server::{http1, http2, tls};
use crate::state::proxy::Proxy;
use crate::system::sockets::{self, Role};
use crate::tls::peers;
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0";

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
        Role::Peers => {
            let identity = proxy.table().identity.clone()?;
            let keys = proxy.table().peer_keys.iter().cloned().collect();
            Box::pin(timeout(
                SHORT_START_TIMEOUT,
                peers::accept(&identity, keys, stream),
            ))
            .await
        }
    };
    let stream = secured.ok()??;
    match stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        true => Box::pin(http2::serve(proxy, connection, socket, stream)).await,
        false => Box::pin(http1::serve(proxy, connection, socket, stream)).await,
    }
    Some(())
}
