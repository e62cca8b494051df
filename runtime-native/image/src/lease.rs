//! Leases, which protect blobs and layers from garbage collection, and the garbage collection itself.

use std::fs::File;
use std::ops::Deref;
use std::sync::Arc;

use creel_storage::{Digest, Discarded};

use crate::error::Result;
use crate::image::Image;
use crate::store::ImageStore;

/// From this size on, deleting a layer or a blob takes long enough for users to notice.
const LARGE: u64 = 4 << 20;
const MAX_OPEN_BLOBS: usize = 16;

/// Layers and blobs that are out of sight. Dropping this frees their disk space. After a crash, the kernel frees the blobs, and
/// the next start the layers.
#[derive(Default)]
pub(crate) struct Garbage {
    layers: Vec<Discarded>,
    blobs: Vec<File>,
}

impl Garbage {
    pub(crate) fn is_empty(&self) -> bool {
        self.layers.is_empty() && self.blobs.is_empty()
    }
}

impl ImageStore {
    /// Starts a lease for blobs and layers that no image references yet, or that are being read.
    pub fn lease(&self) -> Lease<'_> {
        Lease {
            store: StoreRef::Borrowed(self),
            protected: Vec::new(),
        }
    }

    /// The same for a lease that is kept beside the store.
    pub fn shared_lease(self: &Arc<Self>) -> Lease<'static> {
        Lease {
            store: StoreRef::Shared(Arc::clone(self)),
            protected: Vec::new(),
        }
    }

    /// The image with this id, whose content the lease protects from now on, even if the image is removed.
    pub fn hold(&self, id: &Digest, lease: &mut Lease<'_>) -> Result<Image> {
        let catalog = self.read_catalog();
        let image = catalog.image(id)?;
        lease.protect_image(&image);
        Ok(image)
    }

    /// Deletes the blobs and layers that no image, container or lease references, and partial blobs that have not
    /// been written to for a day.
    pub fn sweep(&self) -> Result<()> {
        self.content.expire_partial()?;
        let blobs = self.content.list()?;
        let layers = match self.read_catalog().all_layers_known() {
            true => self.driver.layers(),
            false => Vec::new(),
        };
        let layers = layers.into_iter().map(|l| (l.depth, l.chain)).collect();
        self.collect(blobs, layers).map(|_| ())
    }

    /// Deletes those of the given blobs and layers that nothing references. Returns the deleted layers, top first.
    pub(crate) fn collect(&self, blobs: Vec<Digest>, layers: Vec<(usize, Digest)>) -> Result<Vec<Digest>> {
        self.discard(blobs, layers).map(|(deleted, _large)| deleted)
    }

    /// Like `collect`, but the large ones are only moved out of sight.
    pub(crate) fn discard(
        &self,
        blobs: Vec<Digest>,
        mut layers: Vec<(usize, Digest)>,
    ) -> Result<(Vec<Digest>, Garbage)> {
        let mut deleted = Vec::new();
        let (mut small, mut large) = (Vec::new(), Garbage::default());
        let catalog = self.read_catalog();
        // Locked until the content is out of sight, so that no lease can start to use it meanwhile.
        let leases = self.leases();
        for blob in blobs {
            if !leases.contains_key(&blob) && !catalog.needs(&blob) {
                if large.blobs.len() < MAX_OPEN_BLOBS && self.content.size(&blob) >= Some(LARGE) {
                    // One that cannot be opened is freed at once.
                    large.blobs.extend(self.content.reader(&blob).ok());
                }
                self.content.remove(&blob)?;
            }
        }
        layers.sort_by(|a, b| b.cmp(a));
        for (_, chain) in layers {
            let is_unused = !leases.contains_key(&chain) && !catalog.needs(&chain);
            let Some(layer) = self.driver.layer(&chain).filter(|_| is_unused) else {
                continue;
            };
            match self.driver.remove_layer(&chain) {
                Ok(files) => {
                    match layer.size >= LARGE {
                        true => large.layers.push(files),
                        false => small.push(files),
                    }
                    deleted.push(chain);
                }
                // A container uses it; the sweep after the container's removal deletes it.
                Err(error) if error.kind() == creel_storage::ErrorKind::InUse => {}
                Err(error) => return Err(error.into()),
            }
        }
        drop(leases);
        drop(catalog);
        drop(small);
        Ok((deleted, large))
    }
}

/// Protects blobs and layers until the image that references them exists. Content that nothing references when the
/// lease ends is deleted, unless it is kept for another attempt.
pub struct Lease<'a> {
    store: StoreRef<'a>,
    protected: Vec<(Option<usize>, Digest)>,
}

enum StoreRef<'a> {
    Borrowed(&'a ImageStore),
    Shared(Arc<ImageStore>),
}

impl Deref for StoreRef<'_> {
    type Target = ImageStore;

    fn deref(&self) -> &ImageStore {
        match self {
            Self::Borrowed(store) => store,
            Self::Shared(store) => store,
        }
    }
}

impl Lease<'_> {
    /// Protects a blob, which may not have been written yet.
    pub fn protect_blob(&mut self, blob: &Digest) {
        self.protect(None, blob);
    }

    /// Protects a layer by its chain id, which may not have been unpacked yet; `depth` layers are below it.
    pub fn protect_layer(&mut self, depth: usize, chain: &Digest) {
        self.protect(Some(depth), chain);
    }

    /// Protects everything that belongs to an image.
    pub(crate) fn protect_image(&mut self, image: &Image) {
        for blob in image.record.blobs(&image.id) {
            self.protect_blob(blob);
        }
        for (depth, chain) in image.layers.iter().enumerate() {
            self.protect_layer(depth, chain);
        }
    }

    /// Ends the lease and keeps its content for another attempt until the next [`ImageStore::sweep`].
    pub fn leave(mut self) {
        self.end();
    }

    /// Ends the protection and returns what was protected.
    fn end(&mut self) -> Vec<(Option<usize>, Digest)> {
        let mut leases = self.store.leases();
        for (_, digest) in &self.protected {
            if let Some(count) = leases.get_mut(digest) {
                *count -= 1;
                if *count == 0 {
                    leases.remove(digest);
                }
            }
        }
        std::mem::take(&mut self.protected)
    }

    fn protect(&mut self, depth: Option<usize>, digest: &Digest) {
        *self.store.leases().entry(digest.clone()).or_default() += 1;
        self.protected.push((depth, digest.clone()));
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let (layers, blobs): (Vec<_>, Vec<_>) =
            self.end().into_iter().partition(|(depth, _)| depth.is_some());
        let blobs = blobs.into_iter().map(|(_, digest)| digest).collect();
        let layers = layers
            .into_iter()
            .map(|(depth, chain)| (depth.unwrap_or(0), chain))
            .collect();
        if let Err(error) = self.store.collect(blobs, layers) {
            tracing::warn!(%error, "cannot delete unused blobs or layers; the next sweep tries again");
        }
    }
}
