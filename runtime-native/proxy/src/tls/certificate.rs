//! The certificates of routes, and the cryptography for all TLS connections.

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use serde::Deserialize;
use std::sync::{Arc, LazyLock, OnceLock};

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

    pub fn certified_key(&self) -> Option<Arc<CertifiedKey>> {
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
