//! Pulls and pushes plugins.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::Arc;

use creel_distribution::registry::{Document, ImageManifest, Manifest, Repository, Uploaded};
use creel_distribution::{Line, Wanted};
use creel_image::{Descriptor, Reference, host_architecture};
use creel_storage::Digest;

use super::Plugins;
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result, storage_error};
use crate::images::image_error;
use crate::images::progress_queue::{ProgressQueue, transfer};
use crate::images::registry::{client, credentials, registry_error};
use crate::plugin::Answer;
use crate::plugin::store::Content;
use crate::progress::ProgressStream;
use crate::proto::{self, Plugin, ProgressDone, progress::Kind};

/// The media type of the manifests that the engine makes.
pub(super) const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub(super) const MAX_CONFIG: u64 = 1 << 20;

/// A plugin in a registry.
struct Remote {
    repository: Repository,
    manifest: Manifest,
    blobs: ImageManifest,
    config: String,
}

impl Plugins {
    /// The configuration that a registry has for a name.
    pub async fn resolve(&self, request: proto::ResolveRequest) -> Result<proto::ResolvedPlugin> {
        let (reference, repository) = open(&request.r#ref, request.auth, request.registry)?;
        let version = reference.digest().map(Digest::as_str).or(reference.tag());
        let remote = Remote::fetch(repository, version.unwrap_or_default()).await?;
        Ok(proto::ResolvedPlugin {
            digest: remote.manifest.descriptor.digest.to_string(),
            config: remote.config,
        })
    }

    /// Installs or upgrades a plugin. Ends if the client disconnects.
    pub fn pull(self: &Arc<Self>, request: proto::PullPluginRequest) -> Result<ProgressStream> {
        let (reference, repository) = open(&request.r#ref, request.auth, request.registry)?;
        let plugins = self.clone();
        Ok(transfer(move |lines| async move {
            let locked = match request.upgrade {
                true => Some(plugins.lock_disabled(&request.name, "upgrading").await?),
                false => None,
            };
            let before = locked.as_ref().map(|(record, _)| record);
            let plugin = match before {
                Some(record) => record.plugin.clone(),
                None => Plugin {
                    name: plugins.store.free_name(&request.name)?,
                    settings: request.settings,
                    ..Plugin::default()
                },
            };
            let remote = Remote::fetch(repository, &request.digest).await?;
            let content = plugins
                .store
                .new_content(before.map(|record| record.plugin.id.clone()))?;
            for layer in &remote.blobs.layers {
                remote.download(layer, &content, &lines).await?;
            }
            let replaced = before.map(|record| plugins.store.content_of(record));
            let done = ProgressDone {
                ids: vec![content.id.clone()],
                refs: vec![plugin.name.clone()],
            };
            let plugin = Plugin {
                reference: reference.to_string(),
                ..plugin
            };
            // The lock is held until the installation ends, also without the client.
            blocking(move || {
                remote
                    .install(&content, plugin)
                    .map(|()| drop((replaced, locked)))
            })
            .await?;
            Ok(Kind::Done(done))
        }))
    }

    /// Pushes a plugin to the registry in its name. Ends if the client disconnects.
    pub fn push(self: &Arc<Self>, request: proto::PushRequest) -> Result<ProgressStream> {
        let record = self.store.find(&request.r#ref)?;
        let (reference, repository) = open(&record.plugin.name, request.auth, request.registry)?;
        let content = self.store.content_of(&record);
        let digest: Digest = record.plugin.digest.parse().map_err(storage_error)?;
        let document =
            fs::read(content.blob(&digest)).map_err(|e| EngineError::io("read the plugin's manifest", e))?;
        let stated = Answer(serde_json::from_slice(&document).unwrap_or_default()).text("mediaType");
        let media_type = if stated.is_empty() {
            "application/vnd.oci.image.manifest.v1+json".into()
        } else {
            stated
        };
        let descriptor = Descriptor {
            media_type,
            digest,
            size: document.len() as u64,
        };
        let manifest = Manifest {
            descriptor,
            document: document.into(),
        };
        let blobs = blobs_of(&manifest)?;
        Ok(transfer(move |lines| async move {
            for blob in blobs.layers.iter().chain([&blobs.config]) {
                upload(&repository, blob, &content, &lines).await?;
            }
            let (
                tag,
                Descriptor {
                    media_type,
                    digest,
                    size,
                },
            ) = (reference.tag().unwrap_or("latest"), manifest.descriptor);
            repository
                .put_manifest(tag, &media_type, manifest.document)
                .await
                .map_err(failed)?;
            lines.pushed(proto::PushedImage {
                tag: tag.to_owned(),
                digest: digest.to_string(),
                size: size as i64,
            });
            Ok(Kind::Done(ProgressDone::default()))
        }))
    }
}

impl Remote {
    async fn fetch(repository: Repository, version: &str) -> Result<Self> {
        let mut manifest = repository.manifest(version).await.map_err(failed)?;
        if let Document::Index(entries) = manifest.read_plugin().map_err(registry_error)? {
            let lacking = || {
                EngineError::new(
                    ErrorCode::UnsupportedImage,
                    format!("the plugin is not for linux/{}", host_architecture()),
                )
            };
            let entry = *Wanted::host().choices(&entries).first().ok_or_else(lacking)?;
            manifest = repository
                .manifest(entry.descriptor.digest.as_str())
                .await
                .map_err(failed)?;
        }
        let blobs = blobs_of(&manifest)?;
        let config = repository
            .read_blob(&blobs.config, MAX_CONFIG)
            .await
            .map_err(failed)?;
        let config = String::from_utf8(config.into()).map_err(|_| {
            EngineError::new(
                ErrorCode::RegistryBadContent,
                "the plugin's configuration is not text",
            )
        })?;
        Ok(Self {
            repository,
            manifest,
            blobs,
            config,
        })
    }

    async fn download(&self, layer: &Descriptor, content: &Content, lines: &ProgressQueue) -> Result<()> {
        let unwritten = |e| EngineError::io("write the plugin's layer", e);
        let mut file = File::create(content.blob(&layer.digest)).map_err(unwritten)?;
        let mut reader = self.repository.blob(layer, 0).await.map_err(failed)?;
        let mut current = 0;
        while let Some(bytes) = reader.next().await.map_err(failed)? {
            file.write_all(&bytes).map_err(unwritten)?;
            let is_step = current >> 20 != (current + bytes.len() as u64) >> 20;
            current += bytes.len() as u64;
            if is_step {
                lines.push(Line {
                    current,
                    total: layer.size,
                    ..line(layer, "Downloading")
                });
            }
        }
        lines.push(line(layer, "Complete"));
        Ok(())
    }

    /// Unpacks the layers, and writes the record. Blocks.
    fn install(self, content: &Content, plugin: Plugin) -> Result<()> {
        for layer in &self.blobs.layers {
            let file = File::open(content.blob(&layer.digest))
                .map_err(|e| EngineError::io("read the plugin's layer", e))?;
            let mut archive = creel_image::plain(file).map_err(image_error)?;
            creel_storage::apply_layer(&content.path("rootfs"), &mut archive).map_err(storage_error)?;
        }
        content.put_blob(self.config.as_bytes())?;
        let digest = content.put_blob(&self.manifest.document)?.to_string();
        content.commit(Plugin {
            digest,
            config: self.config,
            ..plugin
        })
    }
}

async fn upload(
    repository: &Repository,
    blob: &Descriptor,
    content: &Content,
    lines: &Arc<ProgressQueue>,
) -> Result<()> {
    let path = content.blob(&blob.digest);
    let source = move |offset: u64| {
        let mut file = File::open(&path)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(Box::new(file) as Box<dyn Read + Send>)
    };
    let (queue, pushing) = (
        lines.clone(),
        Line {
            total: blob.size,
            ..line(blob, "Pushing")
        },
    );
    let progress = move |current| {
        queue.push(Line {
            current,
            ..pushing.clone()
        })
    };
    let uploaded = repository
        .upload_blob(blob, &[], Arc::new(source), progress)
        .await
        .map_err(failed)?;
    lines.push(line(
        blob,
        if uploaded == Uploaded::Sent {
            "Pushed"
        } else {
            "Layer already exists"
        },
    ));
    Ok(())
}

fn open(
    name: &str,
    auth: Option<proto::RegistryAuth>,
    options: Option<proto::RegistryOptions>,
) -> Result<(Reference, Repository)> {
    let reference = Reference::parse(name).map_err(image_error)?.with_default_tag();
    let repository = client(options)
        .repository(&reference, &credentials(auth))
        .map_err(failed)?;
    Ok((reference, repository))
}

fn blobs_of(manifest: &Manifest) -> Result<ImageManifest> {
    match manifest.read_plugin().map_err(registry_error)? {
        Document::Image(blobs) => Ok(blobs),
        Document::Index(_) => Err(EngineError::new(
            ErrorCode::UnsupportedImage,
            "the plugin's index lists another index",
        )),
    }
}

fn failed(error: creel_distribution::registry::RegistryError) -> EngineError {
    crate::images::registry::transfer_error(creel_distribution::Error::Registry(error))
}

fn line(blob: &Descriptor, status: &str) -> Line {
    Line {
        id: blob.digest.short().to_owned(),
        status: status.to_owned(),
        ..Line::default()
    }
}
