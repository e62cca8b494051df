use std::collections::BTreeMap;

use creel_storage::Digest;
use serde::{Deserialize, Serialize};

/// A blob as referenced by a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    pub media_type: String,
    pub digest: Digest,
    pub size: u64,
}

/// The metadata of an image besides its configuration.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ImageRecord {
    /// The manifest it came with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<Descriptor>,
    pub config_size: u64,
    /// The layers as received, bottom first.
    pub layers: Vec<Descriptor>,
    /// Bytes of the unpacked layers.
    pub size: u64,
    /// The parent image, if it was created on this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Digest>,
    /// When it was last tagged, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tagged_at: Option<u64>,
    /// When a container last used it, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<u64>,
    /// The indexes that reference a manifest of the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<Descriptor>,
    /// Manifests with which the image was pulled or loaded earlier: names with their digests stay valid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub older: Vec<StoredManifest>,
    /// The build step whose result it is. Lists do not show such images, and names do not find them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
}

/// An entry of the build cache: a step that has been executed. Times in nanoseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The digest of everything that the result depends on; empty for a step that is not cached.
    pub key: String,
    /// For example `[2/5] RUN make`.
    pub description: String,
    /// The type that `docker buildx du` shows, for example `regular`.
    pub kind: String,
    /// The image or the other step's result that it was executed on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Digest>,
    pub created_nanos: i64,
    pub last_used_nanos: i64,
    /// How many times the result was taken from the cache.
    pub uses: u64,
}

/// One of an image's manifests, with the layers that it lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredManifest {
    /// None if it is generated from the layers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<Descriptor>,
    pub layers: Vec<Descriptor>,
}

impl ImageRecord {
    /// Whether it is an image that was pulled into the build cache.
    pub fn is_pulled_step(&self) -> bool {
        self.step.is_some() && !self.indexes.is_empty()
    }

    /// The blobs that must be kept as long as the image exists.
    pub(crate) fn blobs<'a>(&'a self, id: &'a Digest) -> impl Iterator<Item = &'a Digest> {
        self.links().map(|link| &link.digest).chain(std::iter::once(id))
    }

    /// All blobs that are stored for the image besides its configuration.
    pub(crate) fn links(&self) -> impl Iterator<Item = &Descriptor> {
        let older = self.older.iter().flat_map(|o| o.layers.iter().chain(&o.manifest));
        let own = self.layers.iter().chain(&self.manifest);
        own.chain(&self.indexes).chain(older)
    }

    /// All manifests of the image with the layers that they list, newest first.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = StoredManifest> {
        let newest = StoredManifest {
            manifest: self.manifest.clone(),
            layers: self.layers.clone(),
        };
        std::iter::once(newest).chain(self.older.iter().cloned())
    }
}

/// The format of [`Metadata`].
pub(crate) const VERSION: u32 = 1;

/// All images and their names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Metadata {
    pub version: u32,
    pub images: BTreeMap<Digest, ImageRecord>,
    /// Full references, `docker.io/library/alpine:latest`.
    pub references: BTreeMap<String, Digest>,
}

impl Default for Metadata {
    fn default() -> Self {
        Self {
            version: VERSION,
            images: BTreeMap::new(),
            references: BTreeMap::new(),
        }
    }
}

/// New values of images and names; none for those that were removed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Changes {
    pub images: BTreeMap<Digest, Option<ImageRecord>>,
    pub references: BTreeMap<String, Option<Digest>>,
}

impl Metadata {
    pub(crate) fn apply(&mut self, changes: Changes) {
        fn apply<K: Ord, V>(map: &mut BTreeMap<K, V>, changes: BTreeMap<K, Option<V>>) {
            for (key, value) in changes {
                match value {
                    Some(value) => map.insert(key, value),
                    None => map.remove(&key),
                };
            }
        }
        apply(&mut self.images, changes.images);
        apply(&mut self.references, changes.references);
    }
}
