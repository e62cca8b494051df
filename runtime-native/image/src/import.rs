//! `docker import`, and images made on this node from a parent and one more layer.

use std::io::{Read, Write};

use creel_storage::{Digest, DigestReader, chain_id};

use crate::compress::{self, Compression, Detected};
use crate::config::{ContainerConfig, History, ImageConfig};
use crate::error::{ErrorKind, ImageError, Result};
use crate::lease::Lease;
use crate::load::host_architecture;
use crate::metadata::{Descriptor, ImageRecord};
use crate::progress::Progress;
use crate::reference::Reference;
use crate::store::ImageStore;
use crate::time;

/// Settings of an import.
#[derive(Debug, Clone, Default)]
pub struct ImportOptions {
    /// The name of the new image, if any.
    pub reference: Option<String>,
    /// The defaults for containers of the image.
    pub config: ContainerConfig,
    /// The comment in the history; `Imported from -` if empty.
    pub message: String,
    /// `os/architecture[/variant]`; this machine's if empty.
    pub platform: String,
}

impl ImageStore {
    /// Creates an image with one layer from an archive of a root file system, compressed or not. Returns its id.
    pub fn import(
        &self,
        reader: impl Read,
        options: &ImportOptions,
        mut progress: impl FnMut(Progress),
    ) -> Result<Digest> {
        let reference = options.reference.as_deref().map(Reference::parse).transpose()?;
        if reference.as_ref().is_some_and(|r| r.digest().is_some()) {
            return Err(ImageError::invalid("cannot import digest reference"));
        }
        let mut config = ImageConfig {
            config: options.config.clone(),
            ..ImageConfig::default()
        };
        (config.os, config.architecture, config.variant) = platform(&options.platform)?;

        let comment = match options.message.is_empty() {
            true => "Imported from -".to_owned(),
            false => options.message.clone(),
        };
        config.comment = Some(comment.clone());
        let step = History {
            comment: Some(comment),
            ..History::default()
        };
        self.add_layer(None, config, step, Some(reader), reference, &mut progress)
    }

    /// Creates an image from `parent` (or from scratch) with one more layer, or with only another configuration. This
    /// function fills in the configuration's layers and history. Returns the image's id.
    pub fn create(
        &self,
        parent: Option<&Digest>,
        config: ImageConfig,
        step: History,
        layer: Option<&mut dyn Read>,
        reference: Option<&str>,
    ) -> Result<Digest> {
        let reference = reference.map(Reference::parse).transpose()?;
        self.add_layer(parent, config, step, layer, reference, &mut |_| {})
    }

    fn add_layer(
        &self,
        parent: Option<&Digest>,
        mut config: ImageConfig,
        mut step: History,
        layer: Option<impl Read>,
        reference: Option<Reference>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Digest> {
        let mut lease = self.lease();
        let mut layers = Vec::new();
        let mut size = 0;
        let mut below = None;
        config.rootfs.diff_ids.clear();
        config.history.clear();
        if let Some(parent) = parent {
            let image = self.get(parent)?;
            for blob in image.record.blobs(parent) {
                lease.protect_blob(blob);
            }
            for (depth, chain) in image.layers.iter().enumerate() {
                lease.protect_layer(depth, chain);
            }
            // Read again, now that the lease holds the parent's content.
            let image = self.get(parent)?;
            config.rootfs.diff_ids.clone_from(&image.config.rootfs.diff_ids);
            config.history.clone_from(&image.config.history);
            below = image.top_layer().cloned();
            layers = image.record.layers;
            size = image.record.size;
        }
        match layer {
            None => step.empty_layer = true,
            Some(stream) => {
                let (blob, diff_id) = self.ingest_layer(stream, &mut lease, progress)?;
                let chain = chain_id(below.as_ref(), &diff_id);
                let depth = config.rootfs.diff_ids.len();
                size += self.unpack_layer(
                    &chain,
                    below.as_ref(),
                    &diff_id,
                    &blob,
                    depth,
                    &mut lease,
                    progress,
                )?;
                layers.push(blob);
                config.rootfs.diff_ids.push(diff_id);
            }
        }
        let now = time::format(time::now());
        step.created.get_or_insert_with(|| now.clone());
        config.created.get_or_insert(now);
        config.history.push(step);
        let bytes = serde_json::to_vec(&config)
            .map_err(|e| ImageError::io("write image configuration", std::io::Error::from(e)))?;
        let id = Digest::of(&bytes);
        lease.protect_blob(&id);
        self.content.put(&bytes)?;
        let record = ImageRecord {
            config_size: bytes.len() as u64,
            layers,
            size,
            parent: parent.cloned(),
            ..ImageRecord::default()
        };
        let reference = reference.map(Reference::with_default_tag);
        self.change(|catalog| {
            catalog.insert(&id, config, record);
            if let Some(reference) = &reference {
                catalog.set_reference(reference, &id);
            }
            Ok(id)
        })
    }

    /// Stores a layer's archive as received, or uncompressed if its compression has no media type. Returns its blob
    /// and its diff id.
    fn ingest_layer(
        &self,
        stream: impl Read,
        lease: &mut Lease<'_>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(Descriptor, Digest)> {
        let unreadable = |e| ImageError::reading("cannot read the archive", e);
        let stream = Detected::new(stream)?;
        let (mut stream, compression): (Box<dyn Read + '_>, _) = match stream.compression() {
            Compression::Bzip2 | Compression::Xz => (stream.plain()?, Compression::None),
            known => (Box::new(stream.raw()), known),
        };
        let mut writer = self.content.writer(None)?;
        let mut buffer = vec![0u8; 128 * 1024];
        let mut reported = 0;
        loop {
            let n = stream.read(&mut buffer).map_err(unreadable)?;
            if n == 0 {
                break;
            }
            writer
                .write_all(&buffer[..n])
                .map_err(|e| ImageError::io("write blob", e))?;
            if writer.offset() - reported >= 1 << 20 {
                reported = writer.offset();
                progress(Progress::Reading { bytes: reported });
            }
        }
        let finished = writer.finish()?;
        lease.protect_blob(finished.digest());
        let (digest, size) = finished.publish()?;
        let diff_id = match compression {
            Compression::None => digest.clone(),
            _ => {
                let plain = compress::plain(self.content.reader(&digest)?)?;
                let mut hashed = DigestReader::new(plain, None);
                std::io::copy(&mut hashed, &mut std::io::sink()).map_err(unreadable)?;
                hashed
                    .digest()
                    .cloned()
                    .ok_or_else(|| ImageError::archive("the archive is incomplete"))?
            }
        };
        let blob = Descriptor {
            media_type: compression.layer_media_type().to_owned(),
            digest,
            size,
        };
        Ok((blob, diff_id))
    }
}

fn platform(text: &str) -> Result<(String, String, Option<String>)> {
    if text.is_empty() {
        return Ok(("linux".to_owned(), host_architecture().to_owned(), None));
    }
    let parts: Vec<&str> = text.split('/').collect();
    let sound = |part: &&str| {
        !part.is_empty()
            && part
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'.')
    };
    let (os, architecture, variant) = match parts.as_slice() {
        parts if !parts.iter().all(sound) => return Err(bad_platform(text)),
        ["linux"] => ("linux", host_architecture(), None),
        [architecture] => ("linux", *architecture, None),
        [os, architecture] => (*os, *architecture, None),
        [os, architecture, variant] => (*os, *architecture, Some((*variant).to_owned())),
        _ => return Err(bad_platform(text)),
    };
    if os != "linux" {
        let text = format!("platform {text} is not supported: only linux images can be used here");
        return Err(ImageError::new(ErrorKind::Unsupported, text));
    }
    let architecture = match architecture {
        "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    Ok((os.to_owned(), architecture.to_owned(), variant))
}

fn bad_platform(text: &str) -> ImageError {
    ImageError::invalid(format!(
        "invalid platform {text:?}: expected os/architecture or os/architecture/variant"
    ))
}
