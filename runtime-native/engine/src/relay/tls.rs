//! TLS 1.3 between two relays that share a secret. Both make the same key pair from it, and accept no other (RFC 7250).

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::client::AlwaysResolvesClientRawPublicKeys;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::AlwaysResolvesServerRawPublicKeys;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme, version,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// What precedes the seed of an Ed25519 key in PKCS #8 (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Known only to the two ends of one connection.
pub(super) type Secret = [u8; 32];

/// A relay's part in the handshake.
#[derive(Debug, Clone, Copy)]
pub enum Side {
    /// Speaks first, and sends most.
    Client,
    Server,
}

/// Fails unless the other end has the same secret.
pub(super) async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    side: Side,
    secret: &Secret,
    connection: S,
) -> io::Result<TlsStream<S>> {
    let key =
        ring::sign::any_eddsa_type(&[PKCS8_PREFIX, secret].concat().into()).map_err(io::Error::other)?;
    let public = key.public_key().ok_or(io::ErrorKind::Unsupported)?.to_vec();
    let own = Arc::new(CertifiedKey::new(vec![public.clone().into()], key));
    #[allow(deprecated, reason = "the other provider needs cmake")]
    let provider = Arc::new(ring::default_provider());
    let verifier = Arc::new(PinnedKeyVerifier {
        public,
        algorithms: provider.signature_verification_algorithms,
    });
    match side {
        Side::Client => {
            let config = ClientConfig::builder_with_provider(provider)
                .with_protocol_versions(&[&version::TLS13])
                .map_err(io::Error::other)?
                .dangerous()
                .with_custom_certificate_verifier(verifier)
                .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(own)));
            let name = ServerName::try_from("node.creel").map_err(io::Error::other)?;
            let connector = TlsConnector::from(Arc::new(config));
            let mut stream = connector.connect(name, connection).await?;
            stream.get_mut().1.set_buffer_limit(Some(2 * super::BUFFER));
            Ok(stream.into())
        }
        Side::Server => {
            let config = ServerConfig::builder_with_provider(provider)
                .with_protocol_versions(&[&version::TLS13])
                .map_err(io::Error::other)?
                .with_client_cert_verifier(verifier)
                .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own)));
            Ok(TlsAcceptor::from(Arc::new(config))
                .accept(connection)
                .await?
                .into())
        }
    }
}

/// The public key that the other end must have.
#[derive(Debug)]
struct PinnedKeyVerifier {
    public: Vec<u8>,
    algorithms: WebPkiSupportedAlgorithms,
}

type Signed = Result<HandshakeSignatureValid, Error>;

impl PinnedKeyVerifier {
    fn check(&self, key: &CertificateDer<'_>) -> Result<(), Error> {
        match key.as_ref() == self.public {
            true => Ok(()),
            false => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify(&self, message: &[u8], signature: &DigitallySignedStruct) -> Signed {
        verify_tls13_signature_with_raw_key(
            message,
            &self.public.as_slice().into(),
            signature,
            &self.algorithms,
        )
    }
}

/// The methods that the verifiers of both sides have.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Signed {
            Err(CertificateError::BadSignature.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            _: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Signed {
            self.verify(message, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for PinnedKeyVerifier {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for PinnedKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }

    signatures!();
}
