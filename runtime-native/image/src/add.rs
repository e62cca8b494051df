//! Adds images whose blobs are in the store to the metadata: the last step of a load and of a pull.

use creel_storage::{Digest, DigestReader, MAX_LAYERS, chain_id};

use crate::compress;
use crate::config::ImageConfig;
use crate::error::{ErrorKind, ImageError, Result};
use crate::image::Image;
use crate::lease::Lease;
use crate::metadata::{Descriptor, ImageRecord};
use crate::progress::{Counted, Progress};
use crate::reference::Reference;
use crate::store::{ImageStore, read_config};

/// An image whose configuration, manifest and layers are blobs of the store.
#[derive(Debug, Clone)]
pub struct NewImage {
    /// The digest of the configuration, which is the image's id.
    pub config: Digest,
    /// The layers' blobs, bottom first.
    pub layers: Vec<Descriptor>,
    /// The manifest that lists them, if the image came with one.
    pub manifest: Option<Descriptor>,
    /// The indexes that point to the manifest; they are kept because other nodes may pull them from here.
    pub indexes: Vec<Descriptor>,
    /// The names to give the image. Names with a digest are listed as repository digests.
    pub references: Vec<Reference>,
    /// The image that it was committed from. It counts only if that one is added with it, and is below it.
    pub parent: Option<Digest>,
}

/// An image that was loaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loaded {
    pub id: Digest,
    /// Its familiar names; empty if it can only be referenced by its id.
    pub references: Vec<String>,
    /// Names that were moved from another image, with that image.
    pub renamed: Vec<(String, Digest)>,
}

impl ImageStore {
    /// Adds images to the metadata, all or none. Layers that the storage driver lacks are unpacked first. The lease
    /// must have held the blobs since before they were written.
    pub fn add(
        &self,
        images: Vec<NewImage>,
        lease: &mut Lease<'_>,
        mut progress: impl FnMut(Progress),
    ) -> Result<Vec<Loaded>> {
        let mut ready: Vec<(Digest, ImageConfig, ImageRecord, Vec<Reference>)> = Vec::new();
        for image in images {
            // Includes blobs that were in the store before and are only referenced by the archive.
            let links = image.layers.iter().chain(&image.manifest).chain(&image.indexes);
            for blob in links.map(|link| &link.digest).chain([&image.config]) {
                lease.protect_blob(blob);
            }
            let (config, config_size) = read_config(&self.content, &image.config)?;
            let size = self.unpack(&image.config, &config, &image.layers, lease, &mut progress)?;
            let record = ImageRecord {
                config_size,
                size,
                manifest: image.manifest,
                layers: image.layers,
                indexes: image.indexes,
                parent: image.parent,
                ..ImageRecord::default()
            };
            let mut references = image.references;
            references.sort();
            references.dedup();
            ready.push((image.config, config, record, references));
        }
        for at in 0..ready.len() {
            let (_, config, record, _) = &ready[at];
            let parent = ready
                .iter()
                .find(|other| Some(&other.0) == record.parent.as_ref());
            if !parent.is_some_and(|(_, parent, ..)| {
                parent.history.len() < config.history.len()
                    && config.rootfs.diff_ids.starts_with(&parent.rootfs.diff_ids)
            }) {
                ready[at].2.parent = None;
            }
        }
        self.change(|catalog| {
            let mut loaded = Vec::new();
            for (id, config, record, references) in ready {
                catalog.insert(&id, config, record);
                let mut renamed = Vec::new();
                for reference in &references {
                    if let Some(before) = catalog.set_reference(reference, &id) {
                        renamed.push((reference.familiar(), before));
                    }
                }
                let references = references.iter().map(Reference::familiar).collect();
                loaded.push(Loaded {
                    id,
                    references,
                    renamed,
                });
            }
            Ok(loaded)
        })
    }

    /// Unpacks the image's layers that the driver lacks, for example after a change of the storage driver, and repairs
    /// those of an earlier release.
    pub fn ensure_layers(&self, image: &Image, mut progress: impl FnMut(Progress)) -> Result<()> {
        self.try_upgrade_layers(image);
        if image
            .layers
            .iter()
            .all(|chain| self.driver.layer(chain).is_some())
        {
            return Ok(());
        }
        let mut lease = self.lease();
        let layers = image.config.rootfs.diff_ids.iter().zip(&image.record.layers);
        let mut parent = None;
        for (depth, (diff_id, layer)) in layers.enumerate() {
            let chain = &image.layers[depth];
            self.unpack_layer(chain, parent, diff_id, layer, depth, &mut lease, &mut progress)
                .map_err(|error| self.unreadable(image, layer, error))?;
            parent = Some(chain);
        }
        Ok(())
    }

    /// Unpacks the layers that the driver does not have yet. Returns their total size.
    fn unpack(
        &self,
        id: &Digest,
        config: &ImageConfig,
        layers: &[Descriptor],
        lease: &mut Lease<'_>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<u64> {
        let diff_ids = &config.rootfs.diff_ids;
        if diff_ids.len() != layers.len() {
            let (configured, listed) = (diff_ids.len(), layers.len());
            let text = format!(
                "image {id} has {configured} layers in its configuration and {listed} in its manifest"
            );
            return Err(ImageError::archive(text));
        }
        if layers.len() > MAX_LAYERS {
            let text = format!(
                "image {id} has {} layers, but at most {MAX_LAYERS} are supported",
                layers.len()
            );
            return Err(ImageError::archive(text));
        }
        if !config.os.is_empty() && config.os != "linux" {
            let text = format!(
                "image {id} is for {}: only linux images can be used here",
                config.os
            );
            return Err(ImageError::new(ErrorKind::Unsupported, text));
        }
        let mut size = 0;
        let mut parent: Option<Digest> = None;
        for (depth, (diff_id, layer)) in diff_ids.iter().zip(layers).enumerate() {
            let chain = chain_id(parent.as_ref(), diff_id);
            size += self.unpack_layer(&chain, parent.as_ref(), diff_id, layer, depth, lease, progress)?;
            parent = Some(chain);
        }
        Ok(size)
    }

    /// Unpacks one layer from its blob unless it is unpacked already, and verifies its diff id. Returns its size.
    #[allow(clippy::too_many_arguments)]
    pub(crate) fn unpack_layer(
        &self,
        chain: &Digest,
        parent: Option<&Digest>,
        diff_id: &Digest,
        layer: &Descriptor,
        depth: usize,
        lease: &mut Lease<'_>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<u64> {
        lease.protect_layer(depth, chain);
        let info = match self.driver.layer(chain) {
            Some(info) => info,
            None => {
                let blob = self.content.reader(&layer.digest)?;
                let counted = Counted::new(blob, |bytes| {
                    progress(Progress::Unpacking {
                        diff_id: diff_id.clone(),
                        bytes,
                        total: layer.size,
                    });
                });
                let plain = compress::plain(counted)?;
                let mut verified = DigestReader::new(plain, Some(diff_id.clone()));
                self.driver.apply_layer(chain, parent, &mut verified)?
            }
        };
        progress(Progress::Layer {
            diff_id: diff_id.clone(),
        });
        Ok(info.size)
    }
}
