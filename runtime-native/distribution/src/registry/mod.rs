//! A registry client for the OCI distribution specification.
//!
//! ```no_run
//! # async fn example() -> Result<(), creel_distribution::registry::RegistryError> {
//! use creel_distribution::registry::{Document, Registry, RegistryAuth, RegistryOptions};
//! use creel_image::Reference;
//!
//! let registry = Registry::new(RegistryOptions::default());
//! let reference = Reference::parse("alpine:3").unwrap();
//! let repository = registry.repository(&reference, &RegistryAuth::default())?;
//! let manifest = repository.manifest("3").await?;
//! if let Document::Image(image) = manifest.read()? {
//!     let mut layer = repository.blob(&image.layers[0], 0).await?;
//!     while let Some(bytes) = layer.next().await? { /* … */ }
//! }
//! # Ok(())
//! # }
//! ```

mod auth;
mod blob;
mod challenge;
mod document_cache;
mod endpoint;
mod error;
mod login;
mod manifest;
mod options;
mod plain_download;
mod proxy;
mod repository;
mod response;
mod retry;
mod search;
mod tls;
mod transport;
mod trust;
mod upload;
mod verifier;

use std::path::Path;
use std::sync::Arc;

use creel_image::Reference;
use reqwest::Url;

use endpoint::{Address, Endpoint};

pub use blob::BlobReader;
pub use document_cache::DocumentCache;
pub use error::{ErrorKind, RegistryError, Result};
pub use login::Login;
pub use manifest::{Document, ImageManifest, IndexEntry, Manifest, PLUGIN_CONFIG, Platform};
pub use options::{RegistryAuth, RegistryOptions};
pub use plain_download::download;
pub use proxy::is_direct;
pub use repository::Repository;
pub use retry::Wait;
pub use search::SearchResult;
pub use tls::client_tls;
pub use transport::http_client;
pub use upload::{BlobSource, Uploaded};

/// A client for all registries.
#[derive(Clone)]
pub struct Registry {
    options: Arc<RegistryOptions>,
}

impl Registry {
    /// Creates a client with these options. It does not connect yet.
    pub fn new(options: RegistryOptions) -> Self {
        Self {
            options: Arc::new(options),
        }
    }

    /// The repository of a reference. For Docker Hub, reads use the mirrors first, which get no credentials.
    pub fn repository(&self, reference: &Reference, auth: &RegistryAuth) -> Result<Repository> {
        let mut endpoints = Vec::new();
        if reference.domain() == "docker.io" {
            for mirror in &self.options.mirrors {
                let url = address("mirror", mirror)?;
                endpoints.push(self.endpoint(Address::Url(url), RegistryAuth::default()));
            }
        }
        endpoints.push(self.endpoint(self.address_of(reference.domain())?, auth.clone()));
        Ok(Repository::new(reference, endpoints))
    }

    /// The same repository on the cluster's other nodes: a server behind a UNIX socket that implements the registry
    /// API for all content with a digest.
    pub fn peers(&self, reference: &Reference, socket: &Path) -> Result<Repository> {
        if !socket.is_absolute() {
            let text = format!("the socket {socket:?} of the other nodes is not an absolute path");
            return Err(RegistryError::invalid(text));
        }
        let address = Address::Socket(socket.to_owned());
        Ok(Repository::new(
            reference,
            vec![self.endpoint(address, RegistryAuth::default())],
        ))
    }

    fn endpoint(&self, address: Address, auth: RegistryAuth) -> Arc<Endpoint> {
        Arc::new(Endpoint::new(self.options.clone(), address, auth))
    }

    fn docker_hub(&self) -> Result<Address> {
        address("registry", &self.options.docker_hub).map(Address::Url)
    }

    fn docker_hub_index(&self) -> Result<Address> {
        address("index", &self.options.docker_hub_index).map(Address::Url)
    }
}

/// Parses an address of the configuration and adds a slash at the end.
fn address(what: &str, text: &str) -> Result<Url> {
    let invalid = |why: &str| RegistryError::invalid(format!("invalid {what}: {why}"));
    let url = match text.contains("://") {
        true => Url::parse(&format!("{}/", text.trim_end_matches('/'))),
        false => Url::parse(&format!("https://{}/", text.trim_end_matches('/'))),
    };
    let url = url.map_err(|_| invalid(&format!("{text:?} is not a valid URI")))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(invalid(&format!("unsupported scheme {:?}", url.scheme())));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(invalid("username/password not allowed in URI"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(invalid(&format!("query or fragment at end of the URI {text:?}")));
    }
    Ok(url)
}
