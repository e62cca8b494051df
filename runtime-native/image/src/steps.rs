//! The build cache: results of build steps, and the images that are made of them.
//!
//! A result is stored like an image, so that containers, garbage collection and images on top of it treat it as one.
//! While a build runs, nothing waits for the disk: blobs are synced together, and the metadata is written, when an image
//! is created or [`ImageStore::save_steps`] is called.

use std::collections::HashSet;
use std::io::BufWriter;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use creel_storage::{Digest, chain_id};
use serde_json::Value;

use crate::add::NewImage;
use crate::compress::Compression;
use crate::config::{ImageConfig, RootFs};
use crate::error::{ErrorKind, ImageError, Result};
use crate::image::Image;
use crate::lease::Lease;
use crate::load::host_architecture;
use crate::metadata::{Descriptor, ImageRecord, Step};
use crate::reference::Reference;
use crate::store::{ImageStore, MAX_DOCUMENT, read_config};
use crate::time;

/// The field of a result's configuration that makes its id unique.
const UNIQUE: &str = "creel.step";
const BUFFER: usize = 256 * 1024;

/// An entry of the build cache with its disk usage.
#[derive(Debug, Clone)]
pub struct CachedStep {
    pub id: Digest,
    pub step: Step,
    /// Bytes of its top layer, or of all of a pulled image, unpacked and as a blob.
    pub size: u64,
    /// Whether an image has the same layer.
    pub shared: bool,
    /// Whether a build that runs uses it.
    pub in_use: bool,
}

/// A layer that is about to become a step's result.
struct NewLayer {
    diff_id: Digest,
    chain: Digest,
    blob: Descriptor,
    size: u64,
}

impl ImageStore {
    /// Turns the files that a container has written into a layer, and records it as the result of `step`, which is
    /// cached if it has a key. The container's root file system, which was made on the layers of `below`, is removed.
    /// Modification times after `max_mtime` become that time. The lease protects the result.
    pub fn commit_step(
        &self,
        container: &str,
        below: Option<&Image>,
        step: Step,
        max_mtime: Option<i64>,
        lease: &mut Lease<'_>,
    ) -> Result<Image> {
        let mut archive = BufWriter::with_capacity(BUFFER, self.content.writer(None)?);
        let size = self.driver.write_layer(container, max_mtime, &mut archive)?;
        let archive = archive
            .into_inner()
            .map_err(|e| ImageError::io("write blob", e.into_error()))?
            .finish_unsynced()?;
        lease.protect_blob(archive.digest());
        let (diff_id, blob_size) = archive.publish()?;
        let chain = chain_id(below.and_then(Image::top_layer), &diff_id);
        lease.protect_layer(below.map_or(0, |image| image.layers.len()), &chain);
        let size = self.driver.commit(container, &chain, size, max_mtime)?.size;
        let blob = Descriptor {
            media_type: Compression::None.layer_media_type().to_owned(),
            digest: diff_id.clone(),
            size: blob_size,
        };
        let layer = NewLayer {
            diff_id,
            chain,
            blob,
            size,
        };
        self.record_step(container, below, layer, step, lease)
    }

    /// Puts the layer `index` of `from` on top of `below`, and records this as the result of `step`. `unique` is a random
    /// name for it.
    pub fn rebase_step(
        &self,
        unique: &str,
        from: &Image,
        index: usize,
        below: Option<&Image>,
        step: Step,
        lease: &mut Lease<'_>,
    ) -> Result<Image> {
        let found = from
            .config
            .rootfs
            .diff_ids
            .get(index)
            .zip(from.record.layers.get(index));
        let Some((diff_id, blob)) = found else {
            return Err(ImageError::invalid(format!("{} has no layer {index}", from.id)));
        };
        let parent = below.and_then(Image::top_layer);
        let chain = chain_id(parent, diff_id);
        let depth = below.map_or(0, |image| image.layers.len());
        let size = self.unpack_layer(&chain, parent, diff_id, blob, depth, lease, &mut |_| {})?;
        let layer = NewLayer {
            diff_id: diff_id.clone(),
            chain,
            blob: blob.clone(),
            size,
        };
        self.record_step(unique, below, layer, step, lease)
    }

    fn record_step(
        &self,
        unique: &str,
        below: Option<&Image>,
        layer: NewLayer,
        step: Step,
        lease: &mut Lease<'_>,
    ) -> Result<Image> {
        let mut config = ImageConfig {
            os: "linux".to_owned(),
            architecture: host_architecture().to_owned(),
            rootfs: RootFs::default(),
            ..ImageConfig::default()
        };
        config.other.insert(UNIQUE.to_owned(), Value::from(unique));
        let (mut layers, mut record) = (Vec::new(), ImageRecord::default());
        if let Some(below) = below {
            config.rootfs.diff_ids.clone_from(&below.config.rootfs.diff_ids);
            layers.clone_from(&below.layers);
            record.layers.clone_from(&below.record.layers);
            record.size = below.record.size;
        }
        config.rootfs.diff_ids.push(layer.diff_id);
        layers.push(layer.chain);
        record.layers.push(layer.blob);
        record.size += layer.size;
        let step = Step {
            parent: below.map(|image| image.id.clone()),
            ..step
        };
        self.store_step(config, layers, record, step, lease)
    }

    /// Records a pulled image, whose layers are unpacked, as the result of `step`. It gets no name, and the node's own
    /// images stay as they are. Its manifests are kept, so that they need not be downloaded again.
    pub fn add_pulled_step(&self, image: NewImage, step: Step, lease: &mut Lease<'_>) -> Result<Image> {
        let (mut config, size) = read_config(&self.content, &image.config)?;
        config
            .other
            .insert(UNIQUE.to_owned(), Value::from(step.key.as_str()));
        let original = Descriptor {
            media_type: "application/vnd.oci.image.config.v1+json".to_owned(),
            digest: image.config,
            size,
        };
        let layers = config.chain_ids();
        let unpacked = layers.iter().filter_map(|chain| self.driver.layer(chain));
        let documents = image.indexes.into_iter().chain(image.manifest);
        let record = ImageRecord {
            size: unpacked.map(|layer| layer.size).sum(),
            layers: image.layers,
            indexes: documents.chain([original]).collect(),
            ..ImageRecord::default()
        };
        self.store_step(config, layers, record, step, lease)
    }

    /// Adds a result to the cache if its step has a key, in place of an earlier one.
    fn store_step(
        &self,
        config: ImageConfig,
        layers: Vec<Digest>,
        mut record: ImageRecord,
        step: Step,
        lease: &mut Lease<'_>,
    ) -> Result<Image> {
        let bytes = serde_json::to_vec(&config)
            .map_err(|e| ImageError::io("write image configuration", std::io::Error::from(e)))?;
        record.config_size = bytes.len() as u64;
        let now = time::now();
        record.last_used = Some(now.0);
        let nanos = nanos(now);
        let key = step.key.clone();
        record.step = Some(Step {
            created_nanos: if step.created_nanos == 0 {
                nanos
            } else {
                step.created_nanos
            },
            last_used_nanos: nanos,
            ..step
        });
        let id = Digest::of(&bytes);
        if !key.is_empty() {
            lease.protect_blob(&id);
            self.content.put_unsynced(&bytes)?;
            let mut catalog = self.write_catalog();
            let known = catalog.metadata.images.iter();
            let same = known.filter(|(_, r)| r.step.as_ref().is_some_and(|step| step.key == key));
            let replaced: Vec<Digest> = same.map(|(id, _)| id.clone()).collect();
            for old in replaced {
                // Its content is deleted when nothing holds it any more, which is this lease's end at the earliest.
                if let Ok(image) = catalog.image(&old) {
                    lease.protect_image(&image);
                }
                catalog.remove(&old);
            }
            catalog.insert(&id, config.clone(), record.clone());
            self.steps_changed.store(true, Ordering::Release);
        }
        Ok(Image {
            id,
            config: Arc::new(config),
            layers,
            record,
        })
    }

    /// The result of the step with this key, which the lease protects from now on.
    pub fn find_step(&self, key: &str, lease: &mut Lease<'_>) -> Option<Image> {
        let mut catalog = self.write_catalog();
        let has_key = |record: &ImageRecord| record.step.as_ref().is_some_and(|step| step.key == key);
        let mut known = catalog.metadata.images.iter();
        let id = known
            .find(|(_, record)| has_key(record))
            .map(|(id, _)| id.clone())?;
        let image = catalog.image(&id).ok()?;
        // After a power failure, or a change of the storage driver, the layer may have to be unpacked from its blob.
        let whole = |blob: &Descriptor| self.content.size(&blob.digest) == Some(blob.size);
        if !image.record.layers.iter().all(whole) {
            return None;
        }
        lease.protect_image(&image);
        let now = time::now();
        if let Some(record) = catalog.touch(&id) {
            record.last_used = Some(now.0);
            if let Some(step) = &mut record.step {
                step.last_used_nanos = nanos(now);
                step.uses += 1;
            }
        }
        self.steps_changed.store(true, Ordering::Release);
        Some(image)
    }

    /// Writes the build cache's metadata to disk, if it has changed.
    pub fn save_steps(&self) -> Result<()> {
        match self.steps_changed.load(Ordering::Acquire) {
            true => self.change(|_| Ok(())),
            false => Ok(()),
        }
    }

    /// All entries of the build cache.
    pub fn steps(&self) -> Vec<CachedStep> {
        let catalog = self.read_catalog();
        let configs = catalog.listed().filter_map(|(id, _)| catalog.configs.get(id));
        let in_images: HashSet<Digest> = configs.flat_map(|config| config.chain_ids()).collect();
        let leases = self.leases();
        let steps = catalog.metadata.images.iter().filter_map(|(id, record)| {
            let step = record.step.clone()?;
            let top = catalog.configs.get(id)?.chain_ids().pop();
            let layer = top.as_ref().and_then(|chain| self.driver.layer(chain));
            let blob = record.layers.last().map_or(0, |blob| blob.size);
            let size = match record.is_pulled_step() {
                true => record.size + record.layers.iter().map(|blob| blob.size).sum::<u64>(),
                false => layer.map_or(0, |layer| layer.size) + blob,
            };
            Some(CachedStep {
                id: id.clone(),
                step,
                size,
                shared: top.is_some_and(|chain| in_images.contains(&chain)),
                in_use: leases.contains_key(id),
            })
        });
        steps.collect()
    }

    /// Removes entries of the build cache, except those in use. Returns the removed ones.
    pub fn remove_steps(&self, ids: &[Digest]) -> Result<Vec<Digest>> {
        let (mut blobs, mut layers, mut removed) = (Vec::new(), Vec::new(), Vec::new());
        self.change(|catalog| {
            let leases = self.leases();
            for id in ids.iter().filter(|id| !leases.contains_key(*id)) {
                let is_step = catalog.metadata.images.get(id).is_some_and(|r| r.step.is_some());
                let Some((record, config)) = is_step.then(|| catalog.remove(id)).flatten() else {
                    continue;
                };
                blobs.extend(record.blobs(id).cloned());
                layers.extend(config.iter().flat_map(|c| c.chain_ids().into_iter().enumerate()));
                removed.push(id.clone());
            }
            Ok(())
        })?;
        self.collect(blobs, layers)?;
        Ok(removed)
    }

    /// Whether an image exists and has all these names already, as after the same build.
    fn has_names(&self, id: &Digest, references: &[Reference]) -> bool {
        let catalog = self.read_catalog();
        let named =
            |reference: &Reference| catalog.metadata.references.get(&reference.to_string()) == Some(id);
        catalog.configs.contains_key(id)
            && catalog.metadata.images.contains_key(id)
            && references.iter().all(named)
    }

    /// Whether this is the result of a build step.
    pub(crate) fn is_step(&self, id: &Digest) -> bool {
        let catalog = self.read_catalog();
        catalog.metadata.images.get(id).is_some_and(|r| r.step.is_some())
    }

    /// Creates an image with the layers of `layers` and with a configuration that is stored as given. Names that other
    /// images have are moved. Returns the image's id.
    pub fn create_from(&self, layers: Option<&Image>, config: &[u8], names: &[String]) -> Result<Digest> {
        let references = names
            .iter()
            .map(|name| {
                let reference = Reference::parse(name)?;
                match reference.digest() {
                    Some(_) => Err(ImageError::invalid(format!(
                        "cannot give an image the name {name}: a name with a digest belongs to a registry's image"
                    ))),
                    None => Ok(reference.with_default_tag()),
                }
            })
            .collect::<Result<Vec<_>>>()?;
        if config.len() as u64 > MAX_DOCUMENT {
            let text = format!("the image configuration is larger than {MAX_DOCUMENT} bytes");
            return Err(ImageError::invalid(text));
        }
        let parsed = ImageConfig::parse(config)
            .map_err(|e| ImageError::invalid(format!("the image configuration cannot be read: {e}")))?;
        if !parsed.os.is_empty() && parsed.os != "linux" {
            let text = format!(
                "an image for {} cannot be created: only linux is supported",
                parsed.os
            );
            return Err(ImageError::new(ErrorKind::Unsupported, text));
        }
        let actual = layers.map_or(&[][..], |image| &image.config.rootfs.diff_ids);
        if parsed.rootfs.diff_ids != actual {
            let text = format!(
                "the image configuration lists {} layers that are not the {} layers of the result",
                parsed.rootfs.diff_ids.len(),
                actual.len()
            );
            return Err(ImageError::invalid(text));
        }
        let id = Digest::of(config);
        if self.has_names(&id, &references) {
            self.note_use(&id);
            return Ok(id);
        }
        let mut lease = self.lease();
        if let Some(image) = layers {
            lease.protect_image(image);
        }
        lease.protect_blob(&id);
        self.content.put_unsynced(config)?;
        let record = ImageRecord {
            config_size: config.len() as u64,
            layers: layers
                .map(|image| image.record.layers.clone())
                .unwrap_or_default(),
            size: layers.map_or(0, |image| image.record.size),
            ..ImageRecord::default()
        };
        self.change(|catalog| {
            catalog.insert(&id, parsed, record);
            for reference in &references {
                catalog.set_reference(reference, &id);
            }
            Ok(())
        })?;
        Ok(id)
    }
}

fn nanos((seconds, nanos): (u64, u32)) -> i64 {
    seconds as i64 * 1_000_000_000 + i64::from(nanos)
}
