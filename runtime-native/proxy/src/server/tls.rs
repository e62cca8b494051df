//! TLS with clients: the certificate is chosen by the name that they ask for.

use crate::state::proxy::Proxy;
use crate::state::table::Table;
use crate::tls::certificate::PROVIDER;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::server::{Acceptor, ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// How long a handshake waits for the first certificate of a new route.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(8);

struct ByName(&'static Proxy);

impl fmt::Debug for ByName {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("ByName")
    }
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello) -> Option<Arc<CertifiedKey>> {
        self.0.table().certificate(hello.server_name())?.certified_key()
    }
}

/// They differ in the order of ALPN protocols: a client gets the first one that it supports.
struct Configs {
    http2_first: Arc<ServerConfig>,
    http1_first: Arc<ServerConfig>,
}

fn server_configs(proxy: &'static Proxy) -> Result<Configs, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(ByName(proxy)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.ticketer = ring::Ticketer::new()?;
    let offering = |protocols: [&str; 3]| {
        let mut config = config.clone();
        config.alpn_protocols = protocols.map(Vec::from).into();
        Arc::new(config)
    };
    Ok(Configs {
        http2_first: offering(["h2", "http/1.1", "http/1.0"]),
        http1_first: offering(["http/1.1", "h2", "http/1.0"]),
    })
}

pub async fn accept(proxy: &'static Proxy, stream: TcpStream) -> Option<Box<TlsStream<TcpStream>>> {
    static CONFIGS: OnceLock<Option<Configs>> = OnceLock::new();
    let configs = CONFIGS.get_or_init(|| server_configs(proxy).ok()).as_ref()?;
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await.ok()?;
    let name = start.client_hello().server_name().map(str::to_owned);
    let is_settled = |table: &Table| {
        let name = name.as_deref();
        (table.certified_host(name).is_none() || table.certificate(name).is_some()).then_some(())
    };
    proxy
        .wait_for(Instant::now() + CERTIFICATE_WAIT, is_settled)
        .await;
    let config = match proxy.table().prefers_http1(name.as_deref()) {
        true => configs.http1_first.clone(),
        false => configs.http2_first.clone(),
    };
    start.into_stream(config).await.ok().map(Box::new)
}
