//! TLS between the proxies of two nodes. Each has a key of its own, which opens nothing else; the managers tell all proxies
//! the public keys, so there are no certificates (RFC 7250).

use crate::tls::certificate::PROVIDER;
use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// Sent after the handshake. In TLS 1.3 a client would learn only after its first request that it is refused.
const WELCOME: u8 = 1;

pub struct PeerIdentity {
    pub pem: String,
    key: Arc<CertifiedKey>,
}

impl PeerIdentity {
    pub fn new(pem: &str) -> Option<Self> {
        let private = PrivateKeyDer::from_pem_slice(pem.as_bytes()).ok()?;
        let signer = PROVIDER.key_provider.load_private_key(private).ok()?;
        let public = CertificateDer::from(signer.public_key()?.to_vec());
        Some(Self {
            pem: pem.to_owned(),
            key: Arc::new(CertifiedKey::new(vec![public], signer)),
        })
    }
}

/// Decodes a SubjectPublicKeyInfo in base64.
pub fn public_key(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok().filter(|key| !key.is_empty())
}

/// Lets in the proxies of the cluster.
pub async fn accept(
    identity: &PeerIdentity,
    peer_keys: Vec<Vec<u8>>,
    stream: TcpStream,
) -> Option<Box<server::TlsStream<TcpStream>>> {
    let own = AlwaysResolvesServerRawPublicKeys::new(identity.key.clone());
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .ok()?
        .with_client_cert_verifier(Arc::new(KnownKeys(peer_keys)))
        .with_cert_resolver(Arc::new(own));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.send_tls13_tickets = 0;
    let mut stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await.ok()?;
    stream.write_u8(WELCOME).await.ok()?;
    stream.flush().await.ok()?;
    Some(Box::new(stream))
}

/// Connects to the proxy that has this key.
pub async fn connect(
    identity: Option<Arc<PeerIdentity>>,
    stream: TcpStream,
    key: &[u8],
    http2: bool,
) -> io::Result<client::TlsStream<TcpStream>> {
    let identity = identity.ok_or_else(|| io::Error::other("this proxy has no key"))?;
    let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(KnownKeys(vec![key.to_vec()])))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
            identity.key.clone(),
        )));
    config.alpn_protocols = vec![if http2 {
        b"h2".to_vec()
    } else {
        b"http/1.1".to_vec()
    }];
    config.resumption = Resumption::disabled();
    let name = ServerName::from(stream.peer_addr()?.ip());
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
    stream.read_u8().await?;
    Ok(stream)
}

#[derive(Debug)]
struct KnownKeys(Vec<Vec<u8>>);

impl KnownKeys {
    fn check(&self, key: &[u8]) -> Result<(), Error> {
        let is_known = self.0.iter().any(|known| known == key);
        is_known
            .then_some(())
            .ok_or(CertificateError::UnknownIssuer.into())
    }
}

/// The methods that both verifiers have.
macro_rules! raw_key_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("proxies use TLS 1.3".into()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(key.as_ref());
            let algorithms = &PROVIDER.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for KnownKeys {
    fn verify_server_cert(
        &self,
        key: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }

    raw_key_methods!();
}

impl ClientCertVerifier for KnownKeys {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer,
        _: &[CertificateDer],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }

    raw_key_methods!();
}
