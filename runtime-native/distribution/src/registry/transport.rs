//! HTTP connections to one registry, and their errors.

use std::error::Error;
use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::{HeaderValue, LOCATION};
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, Response, Url};

use super::error::{ErrorKind, RegistryError, Result, Retry};
use super::options::RegistryOptions;
use super::proxy::with_proxies;
use super::tls::Certificates;
use super::verifier;

const USER_AGENT: &str = concat!("creel/", env!("CARGO_PKG_VERSION"));
pub(super) const MAX_REDIRECTS: usize = 10;

/// The HTTP clients for one registry.
#[derive(Clone)]
pub(super) struct Clients {
    /// For the registry itself and its token server.
    pub own: Client,
    /// For hosts that the registry redirects to, such as blob storage: without the client certificate.
    pub other: Client,
}

impl Clients {
    /// Clients that do or do not verify the registry's certificate.
    pub(super) fn new(options: &RegistryOptions, certificates: &Certificates, verify: bool) -> Result<Self> {
        let build = |identify| -> Result<Client> {
            let builder = Client::builder().tls_backend_preconfigured(certificates.config(verify, identify)?);
            finish(with_proxies(builder, options)?, options)
        };
        let own = build(true)?;
        let other = if certificates.has_identity() {
            build(false)?
        } else {
            own.clone()
        };
        Ok(Self { own, other })
    }

    /// Clients for a server behind a UNIX socket, for any host name.
    pub(super) fn socket(options: &RegistryOptions, path: &Path) -> Result<Self> {
        let tls = Certificates::default().config(false, false)?;
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .no_proxy()
            .unix_socket(path);
        let own = finish(builder, options)?;
        Ok(Self {
            other: own.clone(),
            own,
        })
    }
}

/// An HTTP client for any server, with the proxies and timeouts of `options` and the system's CA certificates. It follows
/// redirects.
pub fn http_client(options: &RegistryOptions) -> Result<Client> {
    let tls = Certificates::default().config(true, false)?;
    let builder = with_proxies(Client::builder().tls_backend_preconfigured(tls), options)?;
    build(builder.redirect(Policy::limited(MAX_REDIRECTS)), options)
}

fn finish(builder: reqwest::ClientBuilder, options: &RegistryOptions) -> Result<Client> {
    build(builder.redirect(Policy::none()), options)
}

fn build(builder: reqwest::ClientBuilder, options: &RegistryOptions) -> Result<Client> {
    builder
        .user_agent(USER_AGENT)
        .connect_timeout(options.connect_timeout)
        .build()
        .map_err(|error| RegistryError::invalid(format!("cannot set up HTTP: {}", innermost(&error))))
}

/// Sends a request and waits at most `silence` for the response headers. The response has the method as an extension.
pub(super) async fn send(request: RequestBuilder, url: &Url, silence: Duration) -> Result<Response> {
    let sent = tokio::time::timeout(silence, execute(request)).await;
    sent.map_err(|_| silent(url, silence))?
        .map_err(|error| failure(&error, url))
}

/// Like `send`, for the first request: an unreachable server fails at once, and only a broken connection is retried.
pub(super) async fn probe(request: RequestBuilder, url: &Url, silence: Duration) -> Result<Response> {
    match tokio::time::timeout(silence, execute(request)).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(error)) if is_broken(&error) => Err(failure(&error, url)),
        Ok(Err(error)) => Err(failure(&error, url).with_retry(Retry::No)),
        Err(_) => Err(silent(url, silence).with_retry(Retry::No)),
    }
}

/// Whether a connection was established, and then ended without a response. TLS 1.3 rejects a client's certificate this late.
fn is_broken(error: &reqwest::Error) -> bool {
    error.is_request() && !error.is_connect() && find::<rustls::Error>(error).is_none()
}

async fn execute(request: RequestBuilder) -> reqwest::Result<Response> {
    let (client, request) = request.build_split();
    let request = request?;
    let method = request.method().clone();
    let mut response = client.execute(request).await?;
    response.extensions_mut().insert(method);
    Ok(response)
}

/// Where a response redirects to, if it does.
pub(super) fn redirect(response: &Response) -> Result<Option<Url>> {
    let redirects = matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308);
    let target = response.headers().get(LOCATION).filter(|_| redirects);
    target.map(|target| location(response.url(), target)).transpose()
}

pub(super) fn too_many_redirects(url: &Url) -> RegistryError {
    let text = format!("Get \"{}\": too many redirects", shown(url));
    RegistryError::new(ErrorKind::Unavailable, text)
}

/// The URL of a `Location` header. A registry behind a TLS proxy may return `http` URLs: these are changed to
/// HTTPS.
pub(super) fn location(from: &Url, location: &HeaderValue) -> Result<Url> {
    let text = location.to_str().ok();
    let mut url = text
        .and_then(|text| from.join(text).ok())
        .filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
        .ok_or_else(|| RegistryError::damaged("the registry redirects to an invalid address"))?;
    let same_host = url.host_str() == from.host_str() && url.port() == from.port();
    if same_host && from.scheme() == "https" && url.scheme() == "http" && url.set_scheme("https").is_err() {
        return Err(RegistryError::damaged(
            "the registry redirects to an address without TLS, which is not allowed",
        ));
    }
    Ok(url)
}

/// The next bytes of a response; waits at most `silence`.
pub(super) async fn chunk(response: &mut Response, silence: Duration) -> Result<Option<Bytes>> {
    match tokio::time::timeout(silence, response.chunk()).await {
        Ok(read) => read.map_err(|error| failure(&error, response.url())),
        Err(_) => Err(silent(response.url(), silence)),
    }
}

pub(super) fn silent(url: &Url, silence: Duration) -> RegistryError {
    let text = format!(
        "Get \"{}\": no data received for {} seconds",
        shown(url),
        silence.as_secs_f32()
    );
    RegistryError::new(ErrorKind::Unavailable, text).with_retry(Retry::Later(None))
}

/// `HOST[:PORT]` of a URL.
pub(super) fn authority(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    url.port()
        .map_or(host.to_owned(), |port| format!("{host}:{port}"))
}

/// A URL without its password and its query, which may contain a signature that grants access.
pub(super) fn shown(url: &Url) -> String {
    let mut url = url.clone();
    // Fails only for URLs that cannot have one.
    let _ = url.set_password(None);
    url.as_str().split('?').next().unwrap_or_default().to_owned()
}

/// Converts the error of a failed request, with Docker's messages.
pub(super) fn failure(error: &reqwest::Error, url: &Url) -> RegistryError {
    let host = url.host_str().unwrap_or_default();
    let port = url.port_or_known_default().unwrap_or_default();
    let authority = authority(url);
    let cause = innermost(error);
    let system = find::<io::Error>(error).map(io::Error::kind);
    let (what, advice) = if let Some(tls) = find::<rustls::Error>(error) {
        of_tls(tls, &authority)
    } else if chain(error).any(|e| e.to_string() == "dns error") {
        (
            format!("dial tcp: lookup {host}: {cause}"),
            format!("is {host} the registry's name?"),
        )
    } else if system == Some(io::ErrorKind::ConnectionRefused) {
        let advice = "is the registry running, and on this port?".to_owned();
        (
            format!("dial tcp {host}:{port}: connect: connection refused"),
            advice,
        )
    } else if error.is_timeout() || system == Some(io::ErrorKind::TimedOut) {
        (
            format!("dial tcp {host}:{port}: i/o timeout"),
            "is a firewall or a proxy in between?".to_owned(),
        )
    } else if error.is_body() || error.is_decode() {
        (format!("unexpected EOF: {cause}"), String::new())
    } else {
        (cause, String::new())
    };
    let text = format!("Get \"{}\": {what}", shown(url));
    let error = RegistryError::new(ErrorKind::Unavailable, text).with_retry(Retry::Later(None));
    if advice.is_empty() {
        error
    } else {
        error.and(advice)
    }
}

fn of_tls(error: &rustls::Error, authority: &str) -> (String, String) {
    use rustls::{AlertDescription, CertificateError, Error};
    let own_ca = format!("put its CA certificate at /etc/creel/certs.d/{authority}/ca.crt");
    match error {
        Error::InvalidMessage(_) => (
            "http: server gave HTTP response to HTTPS client".to_owned(),
            format!("if the registry has no TLS, add {authority} to insecure-registries"),
        ),
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => (
            "tls: failed to verify certificate: x509: certificate signed by unknown authority".to_owned(),
            own_ca,
        ),
        Error::InvalidCertificate(cause) if verifier::is_authority(cause) => (
            "tls: failed to verify certificate: x509: certificate signed by unknown authority".to_owned(),
            format!(
                "the server shows a CA certificate: put that one at /etc/creel/certs.d/{authority}/ca.crt"
            ),
        ),
        Error::InvalidCertificate(cause) => (
            format!("tls: failed to verify certificate: x509: {cause}"),
            String::new(),
        ),
        Error::AlertReceived(
            alert @ (AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnknownCA),
        ) => (
            format!("remote error: tls: {alert:?}"),
            format!(
                "put a client certificate at /etc/creel/certs.d/{authority}/client.cert, its key beside it"
            ),
        ),
        other => (format!("tls: {other}"), String::new()),
    }
}

/// An error and its causes, outermost first.
fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    fn cause<'a>(error: &&'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
        let error: &'a (dyn Error + 'static) = *error;
        match error.downcast_ref::<io::Error>() {
            // `source` skips the error inside an I/O error.
            Some(wrapping) => wrapping.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    }
    std::iter::successors(Some(error), cause)
}

fn find<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    chain(error).filter_map(|error| error.downcast_ref::<T>()).last()
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    chain(error).last().map(ToString::to_string).unwrap_or_default()
}
