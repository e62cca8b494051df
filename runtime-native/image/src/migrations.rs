//! Converts the images that earlier releases have stored.

use std::collections::HashMap;

use creel_storage::Digest;

use crate::config::ImageConfig;
use crate::error::Result;
use crate::metadata::Metadata;

/// The images as they were read from the disk.
pub(crate) struct Stored<'a> {
    pub(crate) read_blob: &'a dyn Fn(&Digest) -> Result<Vec<u8>>,
    pub(crate) metadata: &'a mut Metadata,
    pub(crate) configs: HashMap<Digest, Result<ImageConfig>>,
}

/// Oldest first. They change only the memory, so that a store on a full disk opens too.
const MIGRATIONS: [fn(&mut Stored<'_>); 2] = [use_oci_layer_types, ignore_keys_in_another_case];

pub(crate) fn run(stored: &mut Stored<'_>) {
    for migration in MIGRATIONS {
        migration(stored);
    }
}

/// Up to 0.2.0, generated manifests have Docker's layer types. Their digests still find the image.
fn use_oci_layer_types(stored: &mut Stored<'_>) {
    for (id, record) in &mut stored.metadata.images {
        if let Some(converted) = record.with_oci_layers() {
            record.update(id, converted);
        }
    }
}

/// Up to 0.2.0, a configuration may have keys in another case whose values are invalid.
fn ignore_keys_in_another_case(stored: &mut Stored<'_>) {
    for (id, config) in stored.configs.iter_mut().filter(|(_, config)| config.is_err()) {
        if let Ok(bytes) = (stored.read_blob)(id)
            && Digest::of(&bytes) == *id
            && let Ok(lenient) = serde_json::from_slice(&bytes)
        {
            *config = Ok(lenient);
        }
    }
}
