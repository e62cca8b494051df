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

fn server_config(proxy: &'static Proxy) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(ByName(proxy)));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.ticketer = ring::Ticketer::new()?;
    Ok(Arc::new(config))
}

pub async fn accept(proxy: &'static Proxy, stream: TcpStream) -> Option<Box<TlsStream<TcpStream>>> {
    static CONFIG: OnceLock<Option<Arc<ServerConfig>>> = OnceLock::new();
    let config = CONFIG.get_or_init(|| server_config(proxy).ok()).clone()?;
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await.ok()?;
    let name = start.client_hello().server_name().map(str::to_owned);
    let is_settled = |table: &Table| {
        let name = name.as_deref();
        (table.certified_host(name).is_none() || table.certificate(name).is_some()).then_some(())
    };
    proxy
        .wait_for(Instant::now() + CERTIFICATE_WAIT, is_settled)
        .await;
    start.into_stream(config).await.ok().map(Box::new)
}
