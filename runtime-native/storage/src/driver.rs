use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::changes::Change;
use crate::digest::Digest;
use crate::error::{ErrorKind, Result, StorageError};
use crate::tree;
use crate::tree::Usage;

/// A layer of a storage driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LayerInfo {
    pub chain: Digest,
    pub parent: Option<Digest>,
    /// The number of layers in the chain, including this one.
    pub depth: usize,
    /// The size of the files in this layer's archive in bytes.
    pub size: u64,
}

/// The root file system of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerInfo {
    pub id: String,
    pub top: Option<Digest>,
    /// See [`PrepareOptions::temporary`].
    pub temporary: bool,
    /// See [`PrepareOptions::without_base`].
    pub without_base: bool,
}

/// Settings of a container's root file system.
#[derive(Debug, Clone, Default)]
pub struct PrepareOptions {
    /// `--storage-opt` of the container. Unsupported keys are an error.
    pub storage_opts: BTreeMap<String, String>,
    /// Whether the files may be lost in a power failure, as those of a build step: the driver never waits for the disk,
    /// and neither does a process that calls fsync.
    pub temporary: bool,
    /// Whether to leave out the driver's [base directory](StorageDriver::base), so that only the image's files are there.
    pub without_base: bool,
}

/// The driver's directories by name, for `GraphDriver.Data` of `docker inspect`.
pub type GraphDriverData = BTreeMap<String, String>;

/// Opens a layer's uncompressed archive.
pub type OpenArchive<'a> = dyn Fn() -> std::io::Result<Box<dyn Read>> + 'a;

/// Deleted data that is already out of sight and whose files are deleted when this is dropped, for example after a
/// lock has been released. If that fails, they are deleted when the driver is opened again.
#[derive(Debug, Default)]
pub struct Discarded {
    path: Option<PathBuf>,
    resources: Option<Arc<dyn Resources>>,
}

/// What a driver keeps for a layer or container outside of its directory.
pub(crate) trait Resources: std::fmt::Debug + Send + Sync {
    /// Called before the directory is deleted.
    fn free(&self, directory: &Path) -> Result<()>;
}

impl Discarded {
    pub(crate) fn new(path: PathBuf, resources: Option<Arc<dyn Resources>>) -> Self {
        Self {
            path: Some(path),
            resources,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.path.as_deref().unwrap_or(Path::new(""))
    }

    /// Deletes nothing.
    pub(crate) fn keep(mut self) {
        self.path = None;
    }
}

impl Drop for Discarded {
    fn drop(&mut self) {
        let Some(path) = &self.path else { return };
        let freed = self
            .resources
            .iter()
            .try_for_each(|resources| resources.free(path));
        if let Err(error) = freed.and_then(|()| tree::remove_tree(path)) {
            tracing::warn!(%error, "cannot delete a directory; the next start tries again");
        }
    }
}

/// A storage driver: stores layers and creates root file systems from them.
///
/// A layer is identified by its chain id and is visible only when it is complete. It is synced to disk in the
/// background: after a power failure, an unsynced layer is removed and must be unpacked again. A container's root
/// file system is identified by the container's id and keeps its layers in use until it is removed. Its creation is
/// not synced either: after a power failure, creating it again keeps the remaining data. All calls may be made from
/// several threads at once.
pub trait StorageDriver: Send + Sync {
    /// The driver's name, as in `--storage-driver`.
    fn name(&self) -> &'static str;

    /// What `docker info` lists below the driver: names and values.
    fn status(&self) -> Vec<(String, String)>;

    /// The directory below the layers of every container, if the driver has one. Its files are visible where an image
    /// has none of the same name. They are not part of images or of containers' changes.
    fn base(&self) -> Option<PathBuf>;

    /// Unpacks the tar stream of one layer onto `parent` and makes it visible as `chain`. The stream is read to its
    /// end first, so a reader can still fail because of a wrong digest. If the layer exists, the stream is not read.
    fn apply_layer(&self, chain: &Digest, parent: Option<&Digest>, tar: &mut dyn Read) -> Result<LayerInfo>;

    /// The layer, if it exists.
    fn layer(&self, chain: &Digest) -> Option<LayerInfo>;

    /// All layers, in no particular order.
    fn layers(&self) -> Vec<LayerInfo>;

    /// Removes a layer; its files are deleted when the result is dropped. Returns `InUse` if another layer or a
    /// container needs it; an unknown layer is no error.
    fn remove_layer(&self, chain: &Digest) -> Result<Discarded>;

    /// Checks that a layer has its record and its directory. The content of the directory is not read. A missing
    /// layer is no error.
    fn check_layer(&self, chain: &Digest) -> Result<()>;

    /// Repairs a layer that [`Self::check_layer`] finds damaged: a missing record is written again; a layer without a
    /// directory is removed even if others need it, so that it can be applied again.
    fn repair_layer(&self, chain: &Digest) -> Result<()>;

    /// Unpacks a layer again if an earlier release unpacked it incorrectly. Each layer is examined once, after its parent.
    /// Running containers keep the files that they have.
    fn upgrade_layer(&self, chain: &Digest, archive: &OpenArchive<'_>) -> Result<()>;

    /// The containers that have the files of an incorrectly unpacked layer.
    fn containers_with_damaged_layers(&self) -> Vec<String>;

    /// Creates the container's writable layer on top of `top`, without mounting. Creating it again with the same
    /// layer is no error.
    fn create(&self, id: &str, top: Option<&Digest>, options: &PrepareOptions) -> Result<()>;

    /// Mounts the container's root file system, unless it is mounted already, and returns the mount point.
    fn mount(&self, id: &str) -> Result<PathBuf>;

    /// Mounts the root file system with other file owners: `shown` returns a copy of a directory's mount with mapped
    /// owners. None if the root file system is a plain directory, which the caller can map itself.
    fn mount_shown(
        &self,
        _id: &str,
        _shown: &dyn Fn(&Path) -> std::io::Result<OwnedFd>,
    ) -> Result<Option<PathBuf>> {
        Ok(None)
    }

    /// The mount point of the container's root file system, even if an earlier process mounted it.
    fn mounted(&self, id: &str) -> Option<PathBuf>;

    /// Unmounts the container's root file system and keeps its content. It is no error if it is not mounted.
    fn release(&self, id: &str) -> Result<()>;

    /// Unmounts and deletes the container's root file system. An unknown id is no error.
    fn remove(&self, id: &str) -> Result<()>;

    /// All containers, in no particular order; those damaged by a power failure without their layers.
    fn containers(&self) -> Vec<ContainerInfo>;

    /// Whether the container's root file system exists and is complete.
    fn holds(&self, id: &str) -> bool;

    /// The container's directories, by Docker's names for them; empty if the root file system is the only one.
    fn graph_driver_data(&self, id: &str) -> GraphDriverData;

    /// The directories of a layer and those below it.
    fn layer_graph_driver_data(&self, chain: &Digest) -> GraphDriverData;

    /// Disk usage of the container's writable layer.
    fn usage(&self, id: &str) -> Result<Usage>;

    /// Writes the container's writable layer as a layer archive, with whiteouts for deleted files. The paths in
    /// `leave_out`, relative to the container's root, are skipped, but not the files in such directories.
    fn diff(&self, id: &str, leave_out: &[PathBuf], out: &mut dyn Write) -> Result<()>;

    /// Writes the archive of the layer that [`Self::commit`] makes of the container's writable layer. Modification times
    /// after `max_mtime`, in seconds since 1970, become that time. Returns the size of the files in bytes.
    /// The container must not be running.
    fn write_layer(&self, id: &str, max_mtime: Option<i64>, out: &mut dyn Write) -> Result<u64>;

    /// Turns the container's writable layer into the layer `chain` without copying it, and removes the container.
    /// `size` and `max_mtime` are those of [`Self::write_layer`], since which nothing may have been changed. If the
    /// layer exists, the container is only removed.
    fn commit(&self, id: &str, chain: &Digest, size: u64, max_mtime: Option<i64>) -> Result<LayerInfo>;

    /// The paths that the container has changed.
    fn changes(&self, id: &str) -> Result<Vec<Change>>;

    /// Creates and mounts the root file system.
    fn prepare(&self, id: &str, top: Option<&Digest>, options: &PrepareOptions) -> Result<PathBuf> {
        self.create(id, top, options)?;
        self.mount(id)
    }
}

/// Returns an error if the id cannot be used as a file name.
pub(crate) fn check_id(id: &str) -> Result<()> {
    let ok = !id.is_empty()
        && id.len() <= 128
        && !id.starts_with('.')
        && id
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'));
    if ok {
        return Ok(());
    }
    let text = format!("invalid id {id:?}: letters, digits, '-', '_' and '.' only, not starting with '.'");
    Err(StorageError::new(ErrorKind::InvalidArgument, text))
}
