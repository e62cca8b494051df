//! Creates a plugin from a client's archive.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::sync::Arc;

use creel_distribution::registry::PLUGIN_CONFIG;
use creel_storage::{Digest, Hasher, Placement};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use super::Plugins;
use super::transfer::{MANIFEST, MAX_CONFIG};
use crate::error::{EngineError, Result, storage_error};
use crate::images::image_error;
use crate::plugin::store::Content;
use crate::progress::ProgressStream;
use crate::proto::{Plugin, ProgressDone};

impl Plugins {
    /// Creates a plugin from the archive that the client writes to the socket named in the first message.
    pub fn create(self: &Arc<Self>, name: &str) -> Result<ProgressStream> {
        let name = self.store.free_name(name)?;
        self.stream_sockets.transfer(self, move |plugins, stream, _| {
            let content = plugins.store.new_content(None)?;
            let mut config = unpack(&content, stream)?;
            let (layer, diff_id) = pack_layer(&content).map_err(|e| EngineError::io("write the plugin's layer", e))?;
            config["rootfs"] = json!({ "type": "layers", "diff_ids": [diff_id] });
            let config = config.to_string();
            let manifest = json!({
                "schemaVersion": 2,
                "mediaType": MANIFEST,
                "config": { "mediaType": PLUGIN_CONFIG, "digest": content.put_blob(config.as_bytes())?, "size": config.len() },
                "layers": [layer],
            });
            let digest = content.put_blob(manifest.to_string().as_bytes())?.to_string();
            content.commit(Plugin { name, digest, config, ..Plugin::default() })?;
            Ok((Vec::new(), ProgressDone { ids: vec![content.id.clone()], refs: Vec::new() }))
        })
    }
}

/// Unpacks the root file system. Returns the configuration.
fn unpack(content: &Content, stream: impl Read) -> Result<Value> {
    let failed = |e| EngineError::io("unpack the plugin", e);
    let upload = content.path("upload");
    fs::create_dir(&upload).map_err(failed)?;
    let mut archive = creel_image::plain(stream).map_err(image_error)?;
    let root = File::open(&upload).map_err(failed)?;
    creel_storage::place(&root.into(), &Placement::default(), &mut archive).map_err(storage_error)?;
    // Links are not followed: they could lead to files of the host.
    let (rootfs, config) = (upload.join("rootfs"), upload.join("config.json"));
    if !fs::symlink_metadata(&rootfs).is_ok_and(|found| found.is_dir()) {
        return Err(EngineError::invalid("the plugin has no directory rootfs"));
    }
    if !fs::symlink_metadata(&config).is_ok_and(|found| found.is_file() && found.len() <= MAX_CONFIG) {
        return Err(EngineError::invalid(format!(
            "the plugin has no file config.json of at most {MAX_CONFIG} bytes"
        )));
    }
    let invalid = |why: &dyn std::fmt::Display| {
        EngineError::invalid(format!("the plugin's config.json is invalid: {why}"))
    };
    let text = creel_text::read_document(&config).map_err(|e| invalid(&e))?;
    let mut config: serde_json::Map<String, Value> = serde_json::from_str(&text).map_err(|e| invalid(&e))?;
    config.retain(|key, _| !key.eq_ignore_ascii_case("rootfs"));
    fs::rename(&rootfs, content.path("rootfs")).map_err(failed)?;
    creel_storage::remove_tree(&upload).map_err(storage_error)?;
    Ok(config.into())
}

/// Writes the root file system as a layer, before the plugin can change it. Returns its descriptor and its diff id.
fn pack_layer(content: &Content) -> io::Result<(Value, Digest)> {
    let path = content.path("layer");
    let compressed = Hashing(BufWriter::new(File::create(&path)?), Hasher::new());
    let mut plain = Hashing(GzEncoder::new(compressed, Compression::fast()), Hasher::new());
    creel_storage::write_root(
        &File::open(content.path("rootfs"))?.into(),
        None,
        None,
        &mut plain,
    )?;
    let mut compressed = plain.0.finish()?;
    compressed.flush()?;
    let (digest, size) = (compressed.1.finish(), fs::metadata(&path)?.len());
    fs::rename(&path, content.blob(&digest))?;
    let descriptor = json!({ "mediaType": "application/vnd.docker.image.rootfs.diff.tar.gzip", "digest": digest, "size": size });
    Ok((descriptor, plain.1.finish()))
}

struct Hashing<W>(W, Hasher);

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.write(bytes)?;
        self.1.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
