//! Manifests and indexes in the formats of Docker (schema 2) and OCI.

use bytes::Bytes;
use creel_image::Descriptor;
use creel_storage::Digest;
use serde::Deserialize;

use super::error::{ErrorKind, RegistryError, Result};

/// The accepted media types, which every request lists.
pub(super) const ACCEPTED: [&str; 4] = [
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.oci.image.index.v1+json",
];
/// The media type of the configuration of a plugin.
pub const PLUGIN_CONFIG: &str = "application/vnd.docker.plugin.v1+json";
/// The maximum size of a manifest, as in other clients and registries.
pub(super) const MAX_MANIFEST: usize = 4 << 20;
const MAX_LAYERS: usize = 500;
const MAX_ENTRIES: usize = 1000;

/// A manifest or index as received, with a verified digest.
#[derive(Debug, Clone)]
pub struct Manifest {
    pub descriptor: Descriptor,
    pub document: Bytes,
}

/// A parsed manifest.
#[derive(Debug, Clone)]
pub enum Document {
    Image(ImageManifest),
    /// An index: one image for each platform.
    Index(Vec<IndexEntry>),
}

/// The configuration and layers of one image.
#[derive(Debug, Clone)]
pub struct ImageManifest {
    pub config: Descriptor,
    /// Bottom first.
    pub layers: Vec<Descriptor>,
}

/// A manifest that an index lists.
#[derive(Debug, Clone)]
pub struct IndexEntry {
    pub descriptor: Descriptor,
    pub platform: Option<Platform>,
}

/// The platform of an image. Unspecified fields are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Platform {
    pub os: String,
    pub architecture: String,
    pub variant: String,
    #[serde(rename = "os.version")]
    pub os_version: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Raw {
    schema_version: u32,
    #[serde(default)]
    media_type: String,
    config: Option<RawDescriptor>,
    layers: Option<Vec<RawDescriptor>>,
    manifests: Option<Vec<RawDescriptor>>,
    /// Only schema 1 has these.
    fs_layers: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawDescriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    size: i64,
    #[serde(default)]
    urls: Vec<String>,
    platform: Option<Platform>,
}

impl Manifest {
    /// Parses the document. Foreign layers, schema 1 and artifacts that are not container images are rejected.
    pub fn read(&self) -> Result<Document> {
        self.parse(false)
    }

    /// The same for the manifest of a plugin.
    pub fn read_plugin(&self) -> Result<Document> {
        self.parse(true)
    }

    fn parse(&self, is_plugin: bool) -> Result<Document> {
        let media_type = self.descriptor.media_type.as_str();
        let raw: Raw = serde_json::from_slice(&self.document).map_err(|error| {
            RegistryError::damaged(format!("manifest {} is invalid: {error}", self.descriptor.digest))
        })?;
        if raw.schema_version == 1 || raw.fs_layers.is_some() {
            return Err(schema_1());
        }
        if !raw.media_type.is_empty() && raw.media_type != media_type {
            let text = format!(
                "the registry returned the media type {media_type}, but the manifest states {}",
                raw.media_type
            );
            return Err(RegistryError::damaged(text));
        }
        match (raw.config, raw.layers, raw.manifests) {
            (Some(config), Some(layers), None) => Ok(Document::Image(image(config, layers, is_plugin)?)),
            (None, None, Some(manifests)) => Ok(Document::Index(index(manifests)?)),
            _ => Err(RegistryError::damaged(format!(
                "manifest {} is neither an image nor an index",
                self.descriptor.digest
            ))),
        }
    }
}

pub(super) fn schema_1() -> RegistryError {
    let text = "Docker Image Format v1 and Docker Image manifest version 2, schema 1 are not supported: \
                push the image again with a current docker, podman or buildah";
    RegistryError::new(ErrorKind::Unsupported, text)
}

fn image(config: RawDescriptor, layers: Vec<RawDescriptor>, is_plugin: bool) -> Result<ImageManifest> {
    let known = [
        "application/vnd.docker.container.image.v1+json",
        "application/vnd.oci.image.config.v1+json",
    ];
    if is_plugin && config.media_type != PLUGIN_CONFIG {
        let text = format!(
            "this is not a plugin: its configuration has the media type {}",
            config.media_type
        );
        return Err(RegistryError::new(ErrorKind::Unsupported, text));
    }
    if !is_plugin && !known.contains(&config.media_type.as_str()) {
        return Err(unsupported(&config.media_type));
    }
    limit("layers", layers.len(), MAX_LAYERS)?;
    let layer = |raw: RawDescriptor| {
        let kind = raw.media_type.as_str();
        if !raw.urls.is_empty() || kind.contains(".foreign.") || kind.contains(".nondistributable.") {
            let text = format!(
                "layer {} is a foreign layer, which cannot be pulled from the registry",
                raw.digest
            );
            return Err(RegistryError::new(ErrorKind::Unsupported, text));
        }
        let known = kind.starts_with("application/vnd.docker.image.rootfs.diff.tar")
            || kind.starts_with("application/vnd.oci.image.layer.v1.tar");
        if known {
            descriptor(raw)
        } else {
            Err(unsupported(kind))
        }
    };
    Ok(ImageManifest {
        config: descriptor(config)?,
        layers: layers.into_iter().map(layer).collect::<Result<_>>()?,
    })
}

fn index(manifests: Vec<RawDescriptor>) -> Result<Vec<IndexEntry>> {
    limit("manifests", manifests.len(), MAX_ENTRIES)?;
    let entry = |mut raw: RawDescriptor| {
        let platform = raw.platform.take();
        Ok(IndexEntry {
            descriptor: descriptor(raw)?,
            platform,
        })
    };
    manifests.into_iter().map(entry).collect()
}

fn descriptor(raw: RawDescriptor) -> Result<Descriptor> {
    let digest: Digest = raw.digest.parse().map_err(|_| {
        RegistryError::new(
            ErrorKind::Unsupported,
            format!("digest {:?} is not a sha256 digest", raw.digest),
        )
    })?;
    let size = u64::try_from(raw.size)
        .map_err(|_| RegistryError::damaged(format!("{digest} has the size {}", raw.size)))?;
    Ok(Descriptor {
        media_type: raw.media_type,
        digest,
        size,
    })
}

fn unsupported(media_type: &str) -> RegistryError {
    let text = format!("unsupported media type {media_type}: this is not a container image");
    RegistryError::new(ErrorKind::Unsupported, text)
}

fn limit(what: &str, count: usize, most: usize) -> Result<()> {
    if count > most {
        return Err(RegistryError::damaged(format!(
            "the manifest has {count} {what}, more than {most}"
        )));
    }
    Ok(())
}
