//! The manifests of images. Each image has one: the manifest it was pulled or loaded with, or one generated from the
//! configuration and the layers, which is identical on every node.

use creel_storage::Digest;
use serde_json::json;

use crate::metadata::{Descriptor, ImageRecord, StoredManifest};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
const DOCKER_LAYER: &str = "application/vnd.docker.image.rootfs.diff.tar";

/// A manifest, or the index that references it, with its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    pub descriptor: Descriptor,
    pub document: Vec<u8>,
    /// The layers that it lists, bottom first; empty for an index.
    pub layers: Vec<Descriptor>,
}

/// The layers with OCI's media types, which are the only ones that an OCI manifest may have.
pub(crate) fn oci_layers(layers: &[Descriptor]) -> Vec<Descriptor> {
    let converted = |layer: &Descriptor| Descriptor {
        media_type: match layer.media_type.strip_prefix(DOCKER_LAYER) {
            Some(compression) => format!("{LAYER}{}", compression.replace('.', "+")),
            None => layer.media_type.clone(),
        },
        ..layer.clone()
    };
    layers.iter().map(converted).collect()
}

impl ImageRecord {
    /// The record with [`oci_layers`], if its manifest is generated and it has others.
    pub(crate) fn with_oci_layers(&self) -> Option<Self> {
        let layers = oci_layers(&self.layers);
        let differs = self.manifest.is_none() && self.step.is_none() && layers != self.layers;
        differs.then(|| Self {
            layers,
            ..self.clone()
        })
    }

    /// Merges the metadata of a repeated pull or load. The earlier manifest is kept beside the new one.
    pub(crate) fn update(&mut self, id: &Digest, new: Self) {
        for index in new.indexes {
            if !self.indexes.contains(&index) {
                self.indexes.push(index);
            }
        }
        let known = digests(id, self);
        let mut received = StoredManifest {
            manifest: new.manifest,
            layers: new.layers,
        };
        if known.contains(&digest_of(id, self.config_size, &received)) {
            return;
        }
        // A received manifest takes precedence over a generated one.
        if received.manifest.is_some() || self.manifest.is_none() {
            std::mem::swap(&mut self.manifest, &mut received.manifest);
            std::mem::swap(&mut self.layers, &mut received.layers);
        }
        self.older.push(received);
    }
}

/// Generates the manifest of an image that received without one.
pub(crate) fn generate(id: &Digest, config_size: u64, layers: &[Descriptor]) -> Manifest {
    let document = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": {"mediaType": CONFIG, "digest": id, "size": config_size},
        "layers": layers
            .iter()
            .map(|l| json!({"mediaType": l.media_type, "digest": l.digest, "size": l.size}))
            .collect::<Vec<_>>(),
    })
    .to_string()
    .into_bytes();
    Manifest {
        descriptor: Descriptor {
            media_type: MANIFEST.to_owned(),
            digest: Digest::of(&document),
            size: document.len() as u64,
        },
        document,
        layers: layers.to_vec(),
    }
}

/// The digest of one of an image's manifests.
pub(crate) fn digest_of(id: &Digest, config_size: u64, known: &StoredManifest) -> Digest {
    match &known.manifest {
        Some(link) => link.digest.clone(),
        None => generate(id, config_size, &known.layers).descriptor.digest,
    }
}

/// The digests of an image's manifests and of the indexes that reference them.
pub(crate) fn digests(id: &Digest, record: &ImageRecord) -> Vec<Digest> {
    let manifests = record.manifests().map(|m| digest_of(id, record.config_size, &m));
    manifests
        .chain(record.indexes.iter().map(|index| index.digest.clone()))
        .collect()
}
