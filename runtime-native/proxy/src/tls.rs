//! TLS with clients: the certificate is chosen by the name that they ask for.

use crate::proxy::Proxy;
use crate::table::Table;
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{Acceptor, ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use serde::Deserialize;
use std::fmt;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// How long a handshake waits for the first certificate of a new route.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(8);

#[allow(deprecated, reason = "the other provider needs cmake")]
pub static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(ring::default_provider()));

#[derive(Deserialize)]
pub struct Certificate {
    pub host: String,
    chain: String,
    key: String,
    /// Parsed for the first client.
    #[serde(skip)]
    parsed: OnceLock<Option<Arc<CertifiedKey>>>,
}

impl Certificate {
    fn parse(&self) -> Result<CertifiedKey, Box<dyn std::error::Error>> {
        let chain = CertificateDer::pem_slice_iter(self.chain.as_bytes()).collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes())?;
        Ok(CertifiedKey::new(
            chain,
            PROVIDER.key_provider.load_private_key(key)?,
        ))
    }

    fn certified_key(&self) -> Option<Arc<CertifiedKey>> {
        let report = |error| {
            eprintln!(
                "creel-proxy: cannot use the certificate of {}: {error}",
                self.host
            )
        };
        self.parsed
            .get_or_init(|| self.parse().map(Arc::new).map_err(report).ok())
            .clone()
    }
}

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
