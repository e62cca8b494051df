//! One server that has a repository: the registry, a mirror, or the proxy to the cluster's other nodes.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderMap, HeaderValue};
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use tokio::sync::OnceCell;

use super::auth::{Authenticator, TokenRequest};
use super::error::{ErrorKind, RegistryError, Result};
use super::options::{RegistryAuth, RegistryOptions};
use super::response;
use super::tls::Certificates;
use super::transport::{self, Clients, MAX_REDIRECTS};
use super::trust;

/// The address of a server.
#[derive(Debug, Clone)]
pub(super) enum Address {
    /// `HOST[:PORT]`: by HTTPS, or if allowed by HTTP.
    Host(String),
    Url(Url),
    Socket(PathBuf),
}

/// A server with the credentials for it.
pub(super) struct Endpoint {
    pub options: Arc<RegistryOptions>,
    address: Address,
    credentials: Authenticator,
    connection: OnceCell<Connection>,
    /// The server was unreachable or sent damaged content: if there are other servers, they are used instead.
    avoided: AtomicBool,
}

pub(super) struct Connection {
    /// Ends with a slash.
    pub base: Url,
    pub clients: Clients,
}

/// A request with a small body or none.
#[derive(Clone)]
pub(super) struct Call {
    pub method: Method,
    /// An absolute URL, or one relative to the endpoint's.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The scope that its token needs.
    pub scopes: Vec<String>,
    /// The error code for a 404 response without a code.
    pub missing: &'static str,
}

impl Call {
    pub(super) fn new(method: Method, target: impl Into<String>, scopes: &[String]) -> Self {
        Self {
            method,
            target: target.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            scopes: scopes.to_vec(),
            missing: "NAME_UNKNOWN",
        }
    }
}

impl Endpoint {
    pub(super) fn new(options: Arc<RegistryOptions>, address: Address, auth: RegistryAuth) -> Self {
        Self {
            options,
            address,
            credentials: Authenticator::new(auth),
            connection: OnceCell::new(),
            avoided: AtomicBool::new(false),
        }
    }

    pub(super) fn avoid(&self) {
        self.avoided.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_avoided(&self) -> bool {
        self.avoided.load(Ordering::Relaxed)
    }

    /// Reads the challenge of a response.
    pub(super) async fn learn(&self, headers: &HeaderMap) {
        self.credentials.learn(headers).await;
    }

    pub(super) async fn refresh_token(&self) -> String {
        self.credentials.refresh_token().await
    }

    /// On the first call, connects and determines the scheme and authentication of the registry.
    pub(super) async fn connection(&self) -> Result<&Connection> {
        let connected = self.connection.get_or_try_init(|| self.connect()).await;
        connected.inspect_err(|_| self.avoid())
    }

    async fn connect(&self) -> Result<Connection> {
        let host = match &self.address {
            Address::Socket(path) => {
                let base =
                    Url::parse("http://localhost/").map_err(|e| RegistryError::invalid(e.to_string()))?;
                let clients = Clients::socket(&self.options, path)?;
                return Ok(Connection { base, clients });
            }
            Address::Url(url) => transport::authority(url),
            Address::Host(host) => host.clone(),
        };
        let insecure = trust::is_insecure(&self.options, &host).await;
        let certificates = Certificates::read(&self.options.certificates, &host)?;
        // A CA counts for a loopback address, but not for a registry that was configured as insecure.
        let verify =
            !insecure || certificates.has_authorities() && !trust::is_listed(&self.options, &host).await;
        let clients = Clients::new(&self.options, &certificates, verify)?;
        if let Address::Url(url) = &self.address {
            return self.ping(url.clone(), clients).await;
        }
        let base = |scheme: &str| {
            Url::parse(&format!("{scheme}://{host}/"))
                .map_err(|_| RegistryError::invalid(format!("invalid registry address {host:?}")))
        };
        match self.ping(base("https")?, clients.clone()).await {
            Err(https) if !verify => self.ping(base("http")?, clients).await.map_err(|http| {
                // A server that requires TLS returns 400 to plain HTTP.
                if http.kind() == ErrorKind::InvalidArgument {
                    https
                } else {
                    http
                }
            }),
            other => other,
        }
    }

    /// Any response is sufficient, unless it shows that the protocol is wrong.
    async fn ping(&self, base: Url, clients: Clients) -> Result<Connection> {
        let url = join(&base, "v2/")?;
        let silence = self.options.silence_timeout;
        let response = transport::probe(clients.own.get(url.clone()), &url, silence).await?;
        if response.status() == StatusCode::BAD_REQUEST {
            let error = response::error_of(response, "", silence).await;
            return Err(RegistryError::invalid(error.to_string()));
        }
        if response.status() == StatusCode::UNAUTHORIZED {
            self.credentials.learn(response.headers()).await;
        }
        Ok(Connection { base, clients })
    }

    /// The `Authorization` header for a request to `url`, if the registry requires one and the URL belongs to the
    /// registry.
    pub(super) async fn authorization(&self, url: &Url, scopes: &[String]) -> Result<Option<HeaderValue>> {
        self.authorize(url, scopes, false).await
    }

    async fn authorize(&self, url: &Url, scopes: &[String], offline: bool) -> Result<Option<HeaderValue>> {
        let connection = self.connection().await?;
        if !same_origin(url, &connection.base) {
            return Ok(None);
        }
        let request = TokenRequest {
            client: &connection.clients.own,
            registry: &connection.base,
            options: &self.options,
            offline,
        };
        let header = self.credentials.header(scopes, &request).await;
        header.map_err(|error| match error.kind() {
            ErrorKind::RateLimited => error,
            _ => error.within(format_args!("Get \"{}\"", transport::shown(url))),
        })
    }

    /// Sends a request, authenticating if required. Any status but success is an error.
    pub(super) async fn send(&self, call: &Call) -> Result<Response> {
        self.accepted(call, self.exchange(call, false).await?).await
    }

    /// The response to `call`, or its error.
    pub(super) async fn accepted(&self, call: &Call, response: Response) -> Result<Response> {
        match response.status().is_success() {
            true => Ok(response),
            false => Err(response::error_of(response, call.missing, self.options.silence_timeout).await),
        }
    }

    /// Like `send`, but returns any response. `offline` also requests a refresh token.
    pub(super) async fn exchange(&self, call: &Call, offline: bool) -> Result<Response> {
        let base = &self.connection().await?.base;
        let url = join(base, &call.target)?;
        let authorization = self.authorize(&url, &call.scopes, offline).await?;
        let response = self.follow(call, url.clone(), authorization).await?;
        if response.status() != StatusCode::UNAUTHORIZED || !same_origin(response.url(), base) {
            return Ok(response);
        }
        // The token has expired, or the registry requires one only for this request.
        self.credentials.learn(response.headers()).await;
        match self.authorize(&url, &call.scopes, offline).await? {
            Some(authorization) => self.follow(call, url, Some(authorization)).await,
            None => Ok(response),
        }
    }

    /// Sends a request and follows redirects. Other hosts get neither credentials nor the client certificate.
    async fn follow(
        &self,
        call: &Call,
        mut url: Url,
        authorization: Option<HeaderValue>,
    ) -> Result<Response> {
        let connection = self.connection().await?;
        for _ in 0..=MAX_REDIRECTS {
            let mut request = connection
                .request(call.method.clone(), &url)
                .headers(call.headers.clone());
            if let Some(authorization) = authorization
                .as_ref()
                .filter(|_| same_origin(&url, &connection.base))
            {
                request = request.header(AUTHORIZATION, authorization.clone());
            }
            if !call.body.is_empty() || call.method == Method::POST {
                // The library leaves out the length of an empty body, and some servers then answer 411.
                request = request
                    .header(CONTENT_LENGTH, call.body.len())
                    .body(call.body.clone());
            }
            let response = transport::send(request, &url, self.options.silence_timeout).await?;
            match transport::redirect(&response)? {
                Some(next) => url = next,
                None => return Ok(response),
            }
        }
        Err(transport::too_many_redirects(&url))
    }
}

impl Connection {
    /// A request to `url` with the right HTTP client.
    pub(super) fn request(&self, method: Method, url: &Url) -> RequestBuilder {
        let own = same_origin(url, &self.base);
        let client = if own {
            &self.clients.own
        } else {
            &self.clients.other
        };
        client.request(method, url.clone())
    }
}

pub(super) fn join(base: &Url, target: &str) -> Result<Url> {
    base.join(target)
        .map_err(|_| RegistryError::invalid(format!("invalid address {target:?}")))
}

fn same_origin(one: &Url, other: &Url) -> bool {
    one.origin() == other.origin()
}
