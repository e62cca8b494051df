//! TLS settings: the system's and the user's CA certificates, client certificates, and no verification for insecure
//! registries.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::ResolvesClientCert;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};

use super::error::{RegistryError, Result};
use super::verifier::Verifier;

/// The configured certificates for one registry.
#[derive(Default)]
pub(super) struct Certificates {
    authorities: Vec<CertificateDer<'static>>,
    /// Client certificates with the paths of their keys, in the order of their names.
    identities: Vec<(Vec<CertificateDer<'static>>, PathBuf)>,
}

impl Certificates {
    /// Reads the directory of `host`: `*.crt` are CA certificates, `*.cert` with `*.key` are client certificates.
    /// Uses the first of `folders` that has one.
    pub(super) fn read(folders: &[PathBuf], host: &str) -> Result<Self> {
        let Some(folder) = folders
            .iter()
            .map(|folder| folder.join(host))
            .find(|folder| folder.is_dir())
        else {
            return Ok(Self::default());
        };
        let entries = std::fs::read_dir(&folder).map_err(|error| unreadable(&folder, &error))?;
        let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        files.sort();
        let mut found = Self::default();
        for path in &files {
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("crt") => found.authorities.extend(read_certificates(path)?),
                Some("cert") => {
                    let key = path.with_extension("key");
                    if !files.contains(&key) {
                        let text = format!(
                            "missing key {} for client certificate {}: CA certificates must use the extension .crt",
                            key.display(),
                            path.display()
                        );
                        return Err(RegistryError::invalid(text));
                    }
                    found.identities.push((read_certificates(path)?, key));
                }
                Some("key") if !files.contains(&path.with_extension("cert")) => {
                    let text = format!("missing client certificate for key {}", path.display());
                    return Err(RegistryError::invalid(text));
                }
                _ => {}
            }
        }
        Ok(found)
    }

    /// Whether CA certificates are configured: then they are used, also for loopback addresses.
    pub(super) fn has_authorities(&self) -> bool {
        !self.authorities.is_empty()
    }

    /// Whether there is a client certificate, which only the registry and its token server may get.
    pub(super) fn has_identity(&self) -> bool {
        !self.identities.is_empty()
    }

    /// The settings of a connection; `verify` is false for insecure registries, `identify` for other hosts.
    pub(super) fn config(&self, verify: bool, identify: bool) -> Result<ClientConfig> {
        let provider = provider();
        let verifier = match verify {
            true => Verifier::trusting(provider.clone(), &self.authorities)?,
            false => Verifier::any(provider.clone()),
        };
        let mut identities = Vec::new();
        for (chain, path) in self.identities.iter().filter(|_| identify) {
            let bad = |error: &dyn std::fmt::Display| {
                RegistryError::invalid(format!(
                    "cannot use the client certificate of {}: {error}",
                    path.display()
                ))
            };
            let key = PrivateKeyDer::from_pem_slice(&read_pem(path)?).map_err(|error| bad(&error))?;
            let identity =
                CertifiedKey::from_der(chain.clone(), key, &provider).map_err(|error| bad(&error))?;
            identities.push(Arc::new(identity));
        }
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| RegistryError::invalid(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(Identities(identities)));
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }
}

/// Client certificates. A server gets the first one from a CA that it names, or else the first of all.
#[derive(Debug)]
struct Identities(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for Identities {
    fn resolve(&self, authorities: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let is_wanted = |certificate: &CertificateDer<'_>| {
            let parsed = webpki::EndEntityCert::try_from(certificate);
            // The server's names have a header that the issuer lacks.
            parsed.is_ok_and(|parsed| authorities.iter().any(|name| name.ends_with(parsed.issuer())))
        };
        let wanted = self.0.iter().find(|identity| identity.cert.iter().any(is_wanted));
        wanted.or(self.0.first()).cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

fn unreadable(path: &Path, error: &dyn std::fmt::Display) -> RegistryError {
    RegistryError::invalid(format!("cannot read {}: {error}", path.display()))
}

fn read_pem(path: &Path) -> Result<Vec<u8>> {
    let text = creel_text::read_lossy(path).map_err(|error| unreadable(path, &error))?;
    Ok(text.into_bytes())
}

/// As in dockerd, a file without a certificate is no error: other files may have the one that is needed.
fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let pem = read_pem(path)?;
    let certificates: std::result::Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    if certificates.as_ref().is_ok_and(Vec::is_empty) {
        tracing::warn!(path = %path.display(), "the file has no certificate in PEM format and is ignored");
    }
    certificates.map_err(|error| unreadable(path, &error))
}

/// The settings of a client that trusts the system's CA certificates and those in the file `authorities`, and identifies
/// itself with a certificate and its key. Without `verify` it accepts any server.
pub fn client_tls(
    authorities: Option<&Path>,
    identity: Option<(&Path, &Path)>,
    verify: bool,
) -> Result<ClientConfig> {
    let certificates = Certificates {
        authorities: authorities.map_or(Ok(Vec::new()), read_certificates)?,
        identities: match identity {
            Some((chain, key)) => vec![(read_certificates(chain)?, key.to_owned())],
            None => Vec::new(),
        },
    };
    let mut config = certificates.config(verify, true)?;
    config.alpn_protocols.clear();
    Ok(config)
}

/// The provider without post-quantum key exchange, which takes far longer to build.
#[expect(deprecated)]
fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    PROVIDER
        .get_or_init(|| Arc::new(ring::default_provider()))
        .clone()
}
