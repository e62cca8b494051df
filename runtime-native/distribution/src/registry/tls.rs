//! TLS settings: the system's and the user's CA certificates, client certificates, and no verification for insecure
//! registries.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::error::{RegistryError, Result};

/// The configured certificates for one registry.
#[derive(Default)]
pub(super) struct Certificates {
    authorities: Vec<CertificateDer<'static>>,
    identity: Option<(Vec<CertificateDer<'static>>, PathBuf)>,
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
                    found.identity.get_or_insert((read_certificates(path)?, key));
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

    /// Whether CA certificates are configured: then they are used, also for insecure registries.
    pub(super) fn has_authorities(&self) -> bool {
        !self.authorities.is_empty()
    }

    /// Whether there is a client certificate, which only the registry itself may get.
    pub(super) fn has_identity(&self) -> bool {
        self.identity.is_some()
    }

    /// The settings of a connection; `verify` is false for insecure registries, `identify` for other hosts.
    pub(super) fn config(&self, verify: bool, identify: bool) -> Result<ClientConfig> {
        let provider = provider();
        let verifier: Arc<dyn ServerCertVerifier> = match verify {
            true => self.verifier()?,
            false => Arc::new(AnyCertificate(provider.clone())),
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| RegistryError::invalid(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match &self.identity {
            Some((chain, path)) if identify => {
                let bad = |error: &dyn std::fmt::Display| {
                    RegistryError::invalid(format!(
                        "cannot use the client certificate of {}: {error}",
                        path.display()
                    ))
                };
                let key = PrivateKeyDer::from_pem_slice(&read_pem(path)?).map_err(|error| bad(&error))?;
                builder
                    .with_client_auth_cert(chain.clone(), key)
                    .map_err(|error| bad(&error))?
            }
            _ => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }

    fn verifier(&self) -> Result<Arc<WebPkiServerVerifier>> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots.add_parsable_certificates(self.authorities.iter().cloned());
        if roots.is_empty() {
            let text =
                "no CA certificates are installed, so no server can be verified: install ca-certificates";
            return Err(RegistryError::invalid(text));
        }
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider())
            .build()
            .map_err(|error| RegistryError::invalid(error.to_string()))
    }
}

fn unreadable(path: &Path, error: &dyn std::fmt::Display) -> RegistryError {
    RegistryError::invalid(format!("cannot read {}: {error}", path.display()))
}

fn read_pem(path: &Path) -> Result<Vec<u8>> {
    let bytes = std::fs::read(path).map_err(|error| unreadable(path, &error))?;
    // Comments around the certificates may have any encoding.
    Ok(creel_text::decode(&bytes).map_or(bytes, String::into_bytes))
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
        identity: match identity {
            Some((chain, key)) => Some((read_certificates(chain)?, key.to_owned())),
            None => None,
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

/// Accepts any certificate, for insecure registries.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
