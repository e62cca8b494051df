//! The files that describe layers and containers.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::driver::{ContainerInfo, LayerInfo};
use crate::error::{Result, StorageError};

#[derive(Serialize, Deserialize)]
pub(super) struct LayerRecord {
    pub chain: Digest,
    pub parent: Option<Digest>,
    pub depth: usize,
    pub size: u64,
    /// The boot in which the layer was unpacked, until it is synced to disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsynced: Option<String>,
}

impl From<LayerInfo> for LayerRecord {
    fn from(info: LayerInfo) -> Self {
        let LayerInfo {
            chain,
            parent,
            depth,
            size,
        } = info;
        Self {
            chain,
            parent,
            depth,
            size,
            unsynced: None,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct ContainerRecord {
    pub id: String,
    pub top: Option<Digest>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_base: bool,
}

impl From<ContainerRecord> for ContainerInfo {
    fn from(record: ContainerRecord) -> Self {
        let ContainerRecord {
            id,
            top,
            temporary,
            without_base,
        } = record;
        Self {
            id,
            top,
            temporary,
            without_base,
        }
    }
}

pub(super) const RECORD: &str = "record.json";

impl LayerRecord {
    pub(super) fn info(&self) -> LayerInfo {
        LayerInfo {
            chain: self.chain.clone(),
            parent: self.parent.clone(),
            depth: self.depth,
            size: self.size,
        }
    }
}

pub(super) fn read_record<T: for<'a> Deserialize<'a>>(directory: &Path) -> Result<T> {
    let path = directory.join(RECORD);
    let bytes = fs::read(&path).map_err(|e| StorageError::path("read", &path, e))?;
    serde_json::from_slice(&bytes).map_err(|e| StorageError::path("read", &path, std::io::Error::from(e)))
}

/// Writes into a staged directory, so neither an atomic replacement nor a sync is needed.
pub(super) fn write_record<T: Serialize>(directory: &Path, record: &T) -> Result<()> {
    let path = directory.join(RECORD);
    let failed = |e| StorageError::path("write", &path, e);
    let bytes = serde_json::to_vec(record).map_err(|e| failed(std::io::Error::from(e)))?;
    fs::write(&path, bytes).map_err(failed)
}

/// Records that a layer has been synced to disk. It may have been removed meanwhile.
pub(super) fn mark_synced((directory, record): (PathBuf, LayerRecord)) {
    let record = LayerRecord {
        unsynced: None,
        ..record
    };
    let new = directory.join(".record.json");
    let written = serde_json::to_vec(&record)
        .map_err(std::io::Error::from)
        .and_then(|bytes| fs::write(&new, bytes))
        .and_then(|()| fs::rename(&new, directory.join(RECORD)));
    if let Err(error) = written
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(%error, chain = %record.chain, "cannot record that a layer was synced to disk; it will be unpacked again after the next boot");
    }
}
