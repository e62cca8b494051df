//! Images: connects the image store with the engine's errors, events and sockets.

mod archive;
mod content;
mod describe;

mod operations;
pub mod progress_queue;
mod pull;
mod push;
pub mod registry;

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use creel_distribution::registry::DocumentCache;
use creel_distribution::{BlobLocations, Puller, Pusher};
use creel_image::{ContainerConfig, Image, ImageError, ImageStore, ImageUse};
use creel_storage::{Digest, PrepareOptions, StorageDriver};

use crate::error::storage_error;
use crate::error::{EngineError, ErrorCode, Result};
use crate::events::Events;
use crate::proto::ImageConfig;
use crate::stream_socket::StreamSockets;
use describe::describe;

pub use registry::registry_options;

/// The containers that use images.
pub trait ImageUsers: Send + Sync {
    /// The number of containers by the id of their image.
    fn counts(&self) -> HashMap<String, i64>;
    /// A container that runs or mounts an image; one that runs, if there is one.
    fn user(&self, image: &str) -> Option<ImageUse>;
}

/// The images of the node.
pub struct Images {
    store: Arc<ImageStore>,
    storage: Arc<dyn StorageDriver>,
    users: Arc<dyn ImageUsers>,
    events: Arc<Events>,
    stream_sockets: Arc<StreamSockets>,
    /// Images from which containers are being created: they count as used before the containers exist.
    claims: Arc<Mutex<HashMap<String, Digest>>>,
    documents: DocumentCache,
    puller: Arc<Puller>,
    pusher: Arc<Pusher>,
}

/// The properties of an image that a container needs.
pub struct ResolvedImage {
    pub id: String,
    pub config: ImageConfig,
    image: Image,
    _claim: Option<Claim>,
}

/// Protects an image from removal while a container is created from it.
struct Claim {
    claims: Arc<Mutex<HashMap<String, Digest>>>,
    container: String,
}

impl Drop for Claim {
    fn drop(&mut self) {
        lock(&self.claims).remove(&self.container);
    }
}

fn lock(claims: &Mutex<HashMap<String, Digest>>) -> MutexGuard<'_, HashMap<String, Digest>> {
    claims.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Converts an error of the image store.
pub fn image_error(error: ImageError) -> EngineError {
    use creel_image::ErrorKind as K;
    let text = error.to_string();
    let code = match error.kind() {
        K::NotFound => ErrorCode::NoSuchImage,
        K::InvalidArgument if text.starts_with("invalid reference format") => ErrorCode::InvalidReference,
        K::InvalidArgument => ErrorCode::InvalidParameter,
        K::InvalidArchive => ErrorCode::InvalidArchive,
        K::Conflict => ErrorCode::ImageInUse,
        K::Unsupported => ErrorCode::Unsupported,
        K::NoSpace => ErrorCode::DiskFull,
        K::Io => ErrorCode::Internal,
    };
    EngineError::new(code, text)
}

/// Parses the defaults for containers that a new image is to have.
pub fn parse_container_config(json: &[u8]) -> Result<ContainerConfig> {
    serde_json::from_slice(if json.is_empty() { b"{}" } else { json })
        .map_err(|e| EngineError::invalid(format!("invalid configuration of the image: {e}")))
}

impl Images {
    /// Opens the images below the data root.
    pub fn open(
        data_root: &Path,
        storage: Arc<dyn StorageDriver>,
        users: Arc<dyn ImageUsers>,
        events: Arc<Events>,
        stream_sockets: Arc<StreamSockets>,
    ) -> Result<Self> {
        let store = Arc::new(ImageStore::open(data_root, storage.clone()).map_err(image_error)?);
        let locations = Arc::new(BlobLocations::open(data_root));
        Ok(Self {
            claims: Arc::default(),
            documents: DocumentCache::default(),
            puller: Arc::new(Puller::new(Arc::clone(&store), Arc::clone(&locations))),
            pusher: Arc::new(Pusher::new(Arc::clone(&store), locations)),
            store,
            storage,
            users,
            events,
            stream_sockets,
        })
    }

    /// The content of the images, for those who make new ones.
    pub fn store(&self) -> &Arc<ImageStore> {
        &self.store
    }

    /// Finds the image of a container.
    pub fn resolve(&self, reference: &str) -> Result<ResolvedImage> {
        Ok(resolved(self.find(reference)?, None))
    }

    /// Finds the image for a new container, and protects it from removal as long as the result exists.
    pub fn claim(&self, reference: &str, container: &str) -> Result<ResolvedImage> {
        let image = self.find(reference)?;
        lock(&self.claims).insert(container.to_owned(), image.id.clone());
        let claim = Claim {
            claims: self.claims.clone(),
            container: container.to_owned(),
        };
        // Read again, now that it cannot be removed.
        let image = self.store.get(&image.id).map_err(image_error)?;
        self.store.note_use(&image.id);
        Ok(resolved(image, Some(claim)))
    }

    /// The container that is being created from an image, if any.
    fn claimed(&self, id: &Digest) -> Option<String> {
        let claims = lock(&self.claims);
        let mut found = claims.iter().filter(|(_, image)| *image == id);
        found.next().map(|(container, _)| container.clone())
    }

    /// Creates a container's writable layer on top of the image's layers, which are unpacked first if the storage
    /// driver has changed.
    pub fn prepare_rootfs(&self, id: &str, image: &ResolvedImage) -> Result<()> {
        let image = &image.image;
        self.store.ensure_layers(image, |_| {}).map_err(image_error)?;
        self.storage
            .create(id, image.top_layer(), &PrepareOptions::default())
            .map_err(storage_error)
    }

    /// Finds an image by reference, id, or prefix of an id.
    pub fn find(&self, reference: &str) -> Result<Image> {
        self.store.resolve(reference).map_err(image_error)
    }

    /// The defaults for containers of an image, if the node still has it.
    pub fn config_of(&self, id: &str) -> Option<ImageConfig> {
        self.find(id).ok().map(|image| describe::config(&image))
    }

    /// The number of images.
    pub fn count(&self) -> i64 {
        self.store.count() as i64
    }
}

fn resolved(image: Image, claim: Option<Claim>) -> ResolvedImage {
    ResolvedImage {
        id: image.id.to_string(),
        config: describe::config(&image),
        image,
        _claim: claim,
    }
}
