//! Authentication to registries: the header that satisfies a challenge.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Client, Url};
use serde::Deserialize;
use tokio::sync::Mutex;

use super::challenge::Challenge;
use super::error::{ErrorKind, RegistryError, Result};
use super::options::{RegistryAuth, RegistryOptions};
use super::proxy::is_below;
use super::response;
use super::transport::{self, MAX_REDIRECTS};
use super::trust;

/// The minimum lifetime of tokens, whatever the server states; old clients relied on it.
const MIN_LIFETIME: Duration = Duration::from_secs(60);
const MAX_TOKEN: usize = 1 << 20;
const CLIENT_ID: &str = "creel";

/// The credentials for one registry: its challenge, and the tokens it has accepted.
pub(super) struct Authenticator {
    auth: RegistryAuth,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    challenge: Option<Challenge>,
    /// Tokens by their joined scopes.
    tokens: HashMap<String, Token>,
    refresh_token: String,
}

struct Token {
    header: HeaderValue,
    ends: Instant,
}

#[derive(Deserialize)]
struct TokenResponse {
    #[serde(default, deserialize_with = "response::or_default")]
    token: String,
    #[serde(default, deserialize_with = "response::or_default")]
    access_token: String,
    #[serde(default, deserialize_with = "response::or_default")]
    refresh_token: String,
    #[serde(default, deserialize_with = "response::or_default")]
    expires_in: u64,
}

/// The authorization server's address.
pub(super) struct TokenRequest<'a> {
    pub client: &'a Client,
    pub registry: &'a Url,
    pub options: &'a RegistryOptions,
    /// Whether to request a refresh token, which clients save instead of the password.
    pub offline: bool,
}

impl TokenRequest<'_> {
    /// Refuses to send the credentials of a registry with TLS to a server without.
    async fn check_encrypted(&self, url: &Url) -> Result<()> {
        let host = transport::authority(url);
        if url.scheme() == "https"
            || self.registry.scheme() == "http"
            || trust::is_insecure(self.options, &host).await
        {
            return Ok(());
        }
        let text = format!("the registry requests the password for {host} without TLS, which is not allowed");
        Err(RegistryError::new(ErrorKind::Unauthorized, text))
    }
}

impl Authenticator {
    pub(super) fn new(auth: RegistryAuth) -> Self {
        let refresh_token = auth.identity_token.clone();
        let state = State {
            refresh_token,
            ..State::default()
        };
        Self {
            auth,
            state: Mutex::new(state),
        }
    }

    /// Reads the challenge of a response. Earlier tokens are discarded.
    pub(super) async fn learn(&self, headers: &HeaderMap) {
        let mut state = self.state.lock().await;
        // Some registries refuse an expired token without a challenge.
        state.challenge = Challenge::read(headers).or(state.challenge.take());
        state.tokens.clear();
    }

    /// The refresh token from the server, or the configured one.
    pub(super) async fn refresh_token(&self) -> String {
        self.state.lock().await.refresh_token.clone()
    }

    /// The `Authorization` header for these scopes, if the registry requires one. Concurrent callers wait for the
    /// same token.
    pub(super) async fn header(
        &self,
        scopes: &[String],
        request: &TokenRequest<'_>,
    ) -> Result<Option<HeaderValue>> {
        let mut state = self.state.lock().await;
        let Some(challenge) = state.challenge.clone() else {
            return Ok(None);
        };
        if !self.auth.registry_token.is_empty() {
            return secret(&format!("Bearer {}", self.auth.registry_token)).map(Some);
        }
        let Challenge::Bearer { realm, service } = challenge else {
            return self.basic(request.client).map(Some);
        };
        let key = scopes.join(" ");
        if let Some(token) = state.tokens.get(&key).filter(|token| token.ends > Instant::now()) {
            return Ok(Some(token.header.clone()));
        }
        let response = self
            .fetch(&realm, &service, scopes, &state.refresh_token, request)
            .await?;
        let text = if response.access_token.is_empty() {
            &response.token
        } else {
            &response.access_token
        };
        if text.is_empty() {
            return Err(RegistryError::damaged(
                "authorization server did not include a token in the response",
            ));
        }
        let header = secret(&format!("Bearer {text}"))?;
        let life = Duration::from_secs(response.expires_in.min(86_400)).max(MIN_LIFETIME);
        // A token that is about to expire is not used.
        let ends = Instant::now() + life - MIN_LIFETIME / 12;
        if !response.refresh_token.is_empty() {
            state.refresh_token = response.refresh_token;
        }
        let token = Token {
            header: header.clone(),
            ends,
        };
        state.tokens.insert(key, token);
        Ok(Some(header))
    }

    fn basic(&self, client: &Client) -> Result<HeaderValue> {
        if self.auth.username.is_empty() || self.auth.password.is_empty() {
            let error = RegistryError::new(ErrorKind::Unauthorized, "no basic auth credentials");
            return Err(error.and("log in with 'docker login'"));
        }
        let request = client
            .get("http://localhost/")
            .basic_auth(&self.auth.username, Some(&self.auth.password));
        let header = request
            .build()
            .ok()
            .and_then(|mut request| request.headers_mut().remove(AUTHORIZATION));
        header.ok_or_else(|| RegistryError::invalid("the user name or password contains invalid characters"))
    }

    async fn fetch(
        &self,
        realm: &str,
        service: &str,
        scopes: &[String],
        refresh_token: &str,
        request: &TokenRequest<'_>,
    ) -> Result<TokenResponse> {
        let mut url = Url::parse(realm)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
            .ok_or_else(|| RegistryError::damaged("invalid token auth challenge realm"))?;
        let with_password = !self.auth.username.is_empty() && !self.auth.password.is_empty();
        let silence = request.options.silence_timeout;
        let form = if refresh_token.is_empty() {
            let mut query = url.query_pairs_mut();
            if !service.is_empty() {
                query.append_pair("service", service);
            }
            for scope in scopes {
                query.append_pair("scope", scope);
            }
            if request.offline {
                query.append_pair("offline_token", "true");
            }
            query.append_pair("client_id", CLIENT_ID);
            if with_password {
                query.append_pair("account", &self.auth.username);
            }
            None
        } else {
            let mut form = Url::parse("form:").map_err(|error| RegistryError::invalid(error.to_string()))?;
            form.query_pairs_mut()
                .append_pair("grant_type", "refresh_token")
                .append_pair("refresh_token", refresh_token)
                .append_pair("service", service)
                .append_pair("scope", &scopes.join(" "))
                .append_pair("client_id", CLIENT_ID);
            Some(form.query().unwrap_or_default().to_owned())
        };
        let realm = url.host_str().unwrap_or_default().to_owned();
        let mut redirects = 0;
        let sent = loop {
            // As with dockerd, the password follows a redirect only within the realm's domain.
            let host = url.host_str().unwrap_or_default();
            let with_password = with_password && (host == realm || is_below(host, &realm));
            if with_password || form.is_some() {
                request.check_encrypted(&url).await?;
            }
            let next = match &form {
                Some(form) => (request.client.post(url.clone()))
                    .header("content-type", "application/x-www-form-urlencoded")
                    .body(form.clone()),
                None if with_password => {
                    (request.client.get(url.clone())).header(AUTHORIZATION, self.basic(request.client)?)
                }
                None => request.client.get(url.clone()),
            };
            let sent = transport::send(next, &url, silence).await?;
            match transport::redirect(&sent)? {
                Some(_) if redirects == MAX_REDIRECTS => return Err(transport::too_many_redirects(&url)),
                Some(target) => (url, redirects) = (target, redirects + 1),
                None => break sent,
            }
        };
        if !sent.status().is_success() {
            return Err(response::error_of(sent, "UNAUTHORIZED", silence).await);
        }
        let body = response::body(sent, MAX_TOKEN, silence).await?;
        serde_json::from_slice(&body)
            .map_err(|error| RegistryError::damaged(format!("unable to decode token response: {error}")))
    }
}

/// A header that is hidden in logs.
fn secret(text: &str) -> Result<HeaderValue> {
    let mut header = HeaderValue::from_str(text)
        .map_err(|_| RegistryError::invalid("the token contains invalid characters"))?;
    header.set_sensitive(true);
    Ok(header)
}
