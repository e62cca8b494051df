use reqwest::Method;

use super::Registry;
use super::endpoint::{Address, Call, Endpoint};
use super::error::{ErrorKind, RegistryError, Result};
use super::options::RegistryAuth;
use super::response;

/// A successful login.
#[derive(Debug, Clone)]
pub struct Login {
    /// `Login Succeeded`.
    pub status: String,
    /// A refresh token that replaces the password; empty if the registry issues none.
    pub identity_token: String,
}

impl Registry {
    /// Verifies credentials with the registry `auth.server_address` (Docker Hub if empty).
    pub async fn login(&self, auth: &RegistryAuth) -> Result<Login> {
        let address = self.address_of(host_of(&auth.server_address))?;
        let endpoint = Endpoint::new(self.options.clone(), address, auth.clone());
        let response = endpoint
            .exchange(&Call::new(Method::GET, "v2/", &[]), true)
            .await?;
        let status = response.status();
        if status.is_success() {
            return Ok(Login {
                status: "Login Succeeded".to_owned(),
                identity_token: endpoint.refresh_token().await,
            });
        }
        let url = response.url().clone();
        let error = response::error_of(response, "UNSUPPORTED", self.options.silence_timeout).await;
        let text = format!("login attempt to {url} failed with status: {status}");
        let kind = if status.as_u16() == 404 {
            ErrorKind::InvalidArgument
        } else {
            error.kind()
        };
        Err(RegistryError::new(kind, format!("{text}: {error}")))
    }

    /// The address of a registry, by its host name.
    pub(super) fn address_of(&self, host: &str) -> Result<Address> {
        match host {
            "" | "docker.io" | "index.docker.io" | "registry-1.docker.io" => self.docker_hub(),
            host => Ok(Address::Host(host.to_owned())),
        }
    }
}

/// `https://index.docker.io/v1/` becomes `index.docker.io`: clients send the key in their configuration file.
fn host_of(address: &str) -> &str {
    let rest = address
        .strip_prefix("https://")
        .or(address.strip_prefix("http://"))
        .unwrap_or(address);
    rest.split('/').next().unwrap_or_default()
}
