use reqwest::Method;
use serde::Deserialize;

use super::Registry;
use super::endpoint::{Address, Call, Endpoint};
use super::error::{ErrorKind, RegistryError, Result};
use super::options::RegistryAuth;
use super::response;

const MAX_RESPONSE: usize = 4 << 20;
const DEFAULT_LIMIT: u32 = 25;

/// A repository in the search results.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct SearchResult {
    pub name: String,
    #[serde(deserialize_with = "response::or_default")]
    pub description: String,
    #[serde(rename = "star_count")]
    pub stars: i64,
    #[serde(rename = "is_official")]
    pub official: bool,
    /// Always false: Docker Hub no longer returns this.
    #[serde(skip)]
    pub automated: bool,
}

#[derive(Deserialize)]
struct Answer {
    #[serde(default, deserialize_with = "response::or_default")]
    results: Vec<SearchResult>,
}

impl Registry {
    /// Searches repositories: `TERM` on Docker Hub, `HOST/TERM` on a registry that supports it. Returns at most
    /// `limit`; 0: 25.
    pub async fn search(&self, term: &str, limit: u32, auth: &RegistryAuth) -> Result<Vec<SearchResult>> {
        if term.contains("://") {
            let text = format!("invalid repository name: repository name ({term}) should not have a scheme");
            return Err(RegistryError::invalid(text));
        }
        let limit = if limit == 0 { DEFAULT_LIMIT } else { limit };
        if limit > 100 {
            return Err(RegistryError::invalid(format!(
                "limit {limit} is outside the range of [1, 100]"
            )));
        }
        let (address, term) = match term.split_once('/') {
            Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => match host {
                "docker.io" | "index.docker.io" => (self.docker_hub_index()?, rest),
                _ => (Address::Host(host.to_owned()), rest),
            },
            _ => (self.docker_hub_index()?, term),
        };
        let term = match address {
            Address::Url(_) => term.strip_prefix("library/").unwrap_or(term),
            _ => term,
        };
        let endpoint = Endpoint::new(self.options.clone(), address, auth.clone());
        let silence = self.options.silence_timeout;
        let scopes = ["registry:catalog:search".to_owned()];
        let call = Call::new(Method::GET, search_target(term, limit), &scopes);
        let response = endpoint.exchange(&call, false).await?;
        let status = response.status();
        if !status.is_success() {
            let refusal = response::error_of(response, "UNSUPPORTED", silence).await;
            let error = RegistryError::new(
                refusal.kind(),
                format!("Unexpected status code {}: {refusal}", status.as_u16()),
            );
            let error = if refusal.kind() == ErrorKind::NotFound {
                error.and("this registry does not support searching")
            } else {
                error
            };
            return Err(error);
        }
        let body = response::body(response, MAX_RESPONSE, silence).await?;
        let found: Answer = serde_json::from_slice(&body).map_err(|error| {
            RegistryError::damaged(format!("error decoding registry search results: {error}"))
        })?;
        Ok(found.results.into_iter().take(limit as usize).collect())
    }
}

fn search_target(term: &str, limit: u32) -> String {
    let mut url = reqwest::Url::parse("http://localhost/").expect("a constant address");
    url.query_pairs_mut()
        .append_pair("q", term)
        .append_pair("n", &limit.to_string());
    format!("v1/search?{}", url.query().unwrap_or_default())
}
