//! Resolves a name to the manifest and configuration of an image.

use creel_image::{ImageConfig, Reference};
use creel_storage::Digest;

use super::PullContext;
use super::platform::Wanted;
use crate::error::{Error, Result};
use crate::registry::{Document, ImageManifest, IndexEntry, Manifest};

/// The maximum depth of nested indexes.
const MAX_INDEXES: usize = 4;

/// The manifest or index that a name refers to.
pub(crate) async fn resolve(context: &PullContext, reference: &Reference) -> Result<Manifest> {
    if let Some(digest) = reference.digest() {
        return context.source.manifest(&context.store, digest, "").await;
    }
    let registry = context.source.registry()?;
    let tag = reference.tag().unwrap_or("latest");
    // Docker Hub does not count this request as a pull, and the store or another node may have the content.
    let head = registry.head(tag).await?;
    context
        .source
        .manifest(&context.store, &head.digest, &head.media_type)
        .await
}

/// A manifest with the indexes that reference it.
pub(crate) struct Found {
    pub(crate) indexes: Vec<Manifest>,
    pub(crate) manifest: Manifest,
    pub(crate) image: ImageManifest,
}

impl Found {
    /// The digest that the name refers to.
    pub(crate) fn digest(&self) -> &Digest {
        let top = self.indexes.first().unwrap_or(&self.manifest);
        &top.descriptor.digest
    }
}

/// Follows indexes to the manifest for the requested platform.
pub(crate) async fn select_platform(context: &PullContext, top: Manifest, wanted: &Wanted) -> Result<Found> {
    let mut indexes = Vec::new();
    let mut manifest = top;
    loop {
        let entries = match manifest.read()? {
            Document::Image(image) => {
                return Ok(Found {
                    indexes,
                    manifest,
                    image,
                });
            }
            Document::Index(entries) => entries,
        };
        if indexes.len() == MAX_INDEXES {
            return Err(Error::damaged("the image's indexes are nested too deeply"));
        }
        let next = first_available(context, wanted, &entries).await?;
        indexes.push(std::mem::replace(&mut manifest, next));
    }
}

/// The best manifest that can be had. Without the registry, there are only the levels that other nodes have pulled.
async fn first_available(context: &PullContext, wanted: &Wanted, entries: &[IndexEntry]) -> Result<Manifest> {
    let mut failed = None;
    for IndexEntry { descriptor, .. } in wanted.choices(entries) {
        let found = context
            .source
            .manifest(&context.store, &descriptor.digest, &descriptor.media_type);
        match found.await {
            Ok(manifest) => return Ok(manifest),
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    Err(failed.unwrap_or_else(|| wanted.no_match()))
}

/// Reads the configuration and rejects an unusable image before its layers are downloaded.
pub(crate) fn read_config(document: &[u8], image: &ImageManifest) -> Result<ImageConfig> {
    let id = &image.config.digest;
    let config = ImageConfig::parse(document)
        .map_err(|e| Error::damaged(format!("image configuration {id} is invalid: {e}")))?;
    if !config.os.is_empty() && config.os != "linux" {
        return Err(Error::unsupported(format!(
            "image operating system \"{}\" cannot be used on this platform",
            config.os
        )));
    }
    let (configured, listed) = (config.rootfs.diff_ids.len(), image.layers.len());
    if configured != listed {
        return Err(Error::damaged(format!(
            "image {id} has {configured} layers in its configuration and {listed} in its manifest"
        )));
    }
    if listed > creel_storage::MAX_LAYERS {
        return Err(Error::unsupported(format!(
            "image {id} has {listed} layers, but at most {} are supported",
            creel_storage::MAX_LAYERS
        )));
    }
    Ok(config)
}
