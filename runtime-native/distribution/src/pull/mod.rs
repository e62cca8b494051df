//! Pulls images from a registry or from the cluster's other nodes, unpacks their layers and adds them to the store.
//!
//! Several layers are pulled at once. One thread downloads and hashes a layer's blob, another unpacks it meanwhile.
//! Concurrent pulls of the same content wait for each other.

mod blob;
mod cancellation;
mod download;
mod image;
mod locks;
mod plan;
mod platform;
mod resolve;
mod source;
mod unpack;
mod verified;

use std::sync::Arc;

use creel_image::{ImageStore, Reference};
use creel_storage::Digest;

use crate::blob_locations::BlobLocations;
use crate::error::{Error, Result};
use crate::progress::Progress;
use crate::registry::{Registry, RegistryAuth, Repository};
use cancellation::Cancellation;
use locks::Locks;
pub use platform::Wanted;
use source::Source;

/// The default number of concurrent downloads.
const PARALLEL: usize = 3;

/// What to pull, and from where.
#[derive(Clone)]
pub struct PullRequest {
    pub reference: Reference,
    /// `os/arch[/variant]`; empty: this machine's.
    pub platform: String,
    /// Whether to pull all tags of the repository.
    pub all_tags: bool,
    pub registry: Registry,
    pub auth: RegistryAuth,
    /// The same repository on the cluster's other nodes, which are tried first for content with a digest.
    pub peers: Option<Repository>,
    /// Whether to pull from other nodes only, not from the registry.
    pub only_peers: bool,
    /// Concurrent downloads; 0: 3.
    pub parallel: usize,
}

/// An image that was pulled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pulled {
    pub id: Digest,
    /// The digest of the manifest, or of the index that references it.
    pub digest: Digest,
    /// The name by which it was pulled.
    pub reference: Reference,
    /// Whether the name is new or referred to another image before.
    pub is_new: bool,
}

/// Pulls images into one store.
pub struct Puller {
    store: Arc<ImageStore>,
    locations: Arc<BlobLocations>,
    blobs: Arc<Locks>,
    layers: Arc<Locks>,
}

/// What the tasks and threads of one pull share.
pub(crate) struct PullContext {
    store: Arc<ImageStore>,
    locations: Arc<BlobLocations>,
    blobs: Arc<Locks>,
    layers: Arc<Locks>,
    cancellation: Cancellation,
    source: Source,
    progress: Progress,
    /// The key under which the image goes to the build cache; none: it goes to the node's images.
    cache_key: Option<String>,
}

impl Puller {
    /// Creates a puller. All pulls of a store must use the same one, which coordinates them.
    pub fn new(store: Arc<ImageStore>, locations: Arc<BlobLocations>) -> Self {
        Self {
            store,
            locations,
            blobs: Arc::default(),
            layers: Arc::default(),
        }
    }

    /// Pulls an image, or all tags of a repository. Dropping the future cancels the pull; complete blobs are kept for
    /// the next attempt.
    pub async fn pull(&self, request: PullRequest, progress: Progress) -> Result<Vec<Pulled>> {
        self.pull_to(request, None, progress).await
    }

    /// The same; with a key, into the build cache, where the image has no name.
    pub async fn pull_to(
        &self,
        request: PullRequest,
        cache_key: Option<String>,
        progress: Progress,
    ) -> Result<Vec<Pulled>> {
        let wanted = Wanted::parse(&request.platform)?;
        let source = source(&request)?;
        let mut pulled = Vec::new();
        for reference in references(&request, &source).await? {
            let context = Arc::new(PullContext {
                store: Arc::clone(&self.store),
                locations: Arc::clone(&self.locations),
                blobs: Arc::clone(&self.blobs),
                layers: Arc::clone(&self.layers),
                cancellation: Cancellation::default(),
                source: source.clone(),
                progress: progress.clone(),
                cache_key: cache_key.clone(),
            });
            let parallel = match request.parallel {
                0 => PARALLEL,
                parallel => parallel,
            };
            pulled.push(image::pull(&context, reference, &wanted, parallel).await?);
        }
        let status = match pulled.iter().any(|image| image.is_new) {
            true => "Downloaded newer image for",
            false => "Image is up to date for",
        };
        let name = match request.all_tags {
            true => request.reference.familiar_name(),
            false => pulled
                .first()
                .map_or_else(String::new, |image| image.reference.familiar()),
        };
        progress.state("", format!("Status: {status} {name}"));
        Ok(pulled)
    }
}

fn source(request: &PullRequest) -> Result<Source> {
    let registry = match request.only_peers {
        true => None,
        false => Some(request.registry.repository(&request.reference, &request.auth)?),
    };
    Ok(Source {
        peers: request.peers.clone(),
        registry,
    })
}

/// The names to pull. A name with a digest and a tag is pulled by the digest only.
async fn references(request: &PullRequest, source: &Source) -> Result<Vec<Reference>> {
    let asked = &request.reference;
    let repository = format!("{}/{}", asked.domain(), asked.path());
    if request.all_tags {
        let tags = source.registry()?.tags().await?;
        if tags.is_empty() {
            return Err(Error::not_found(format!("{} has no tags", asked.familiar_name())));
        }
        let named = tags
            .iter()
            .map(|tag| Ok(Reference::parse(&format!("{repository}:{tag}"))?));
        return named.collect();
    }
    match asked.digest() {
        Some(digest) => Ok(vec![Reference::parse(&format!("{repository}@{digest}"))?]),
        None => Ok(vec![asked.clone().with_default_tag()]),
    }
}
