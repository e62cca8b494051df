//! Named volumes of the node.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use creel_storage::volumes::{Volume, VolumeStore};

use crate::error::{EngineError, ErrorCode, Result};
use crate::proto;

/// Docker's label for anonymous volumes. `docker volume prune` removes them.
pub const ANONYMOUS: &str = "com.docker.volume.anonymous";

/// The volumes of the node.
pub struct Volumes {
    store: VolumeStore,
    /// Volumes of containers that are being created and are not in the registry yet.
    claimed: Mutex<Vec<String>>,
}

/// Protects volumes from removal as long as it exists.
pub struct VolumeClaim<'a> {
    volumes: &'a Volumes,
    names: Vec<String>,
}

impl Drop for VolumeClaim<'_> {
    fn drop(&mut self) {
        let mut claimed = self.volumes.claimed();
        for name in &self.names {
            if let Some(at) = claimed.iter().position(|other| other == name) {
                claimed.swap_remove(at);
            }
        }
    }
}

/// Converts an error of the crate creel-storage.
pub fn storage_error(error: creel_storage::StorageError) -> EngineError {
    use creel_storage::ErrorKind as K;
    let code = match error.kind() {
        K::InvalidArgument => ErrorCode::InvalidParameter,
        K::InvalidArchive => ErrorCode::InvalidArchive,
        K::Unsupported => ErrorCode::Unsupported,
        K::NoSpace => ErrorCode::DiskFull,
        K::InUse => ErrorCode::Conflict,
        K::NotFound | K::AlreadyExists | K::Io => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

fn volume_error(error: creel_storage::StorageError) -> EngineError {
    match error.kind() {
        creel_storage::ErrorKind::NotFound => EngineError::new(ErrorCode::NoSuchVolume, error.to_string()),
        _ => storage_error(error),
    }
}

impl Volumes {
    /// Opens the volumes below the data root.
    pub fn open(data_root: &Path) -> Result<Self> {
        Ok(Self {
            store: VolumeStore::open(data_root).map_err(volume_error)?,
            claimed: Mutex::default(),
        })
    }

    /// Creates a volume, or returns the existing one of that name.
    pub fn create(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
        options: BTreeMap<String, String>,
    ) -> Result<Volume> {
        self.store.create(name, labels, options).map_err(volume_error)
    }

    /// Whether a volume of this name exists.
    pub fn exists(&self, name: &str) -> bool {
        self.store.inspect(name).is_ok()
    }

    /// The volume of this name.
    pub fn inspect(&self, name: &str) -> Result<Volume> {
        self.store.inspect(name).map_err(volume_error)
    }

    /// Mounts the volumes among `mounts` for a container. Call [`Volumes::release`] afterwards, also after a failure.
    pub fn acquire(&self, mounts: &[proto::Mount], container: &str) -> Result<()> {
        let named = mounts.iter().filter(|mount| mount.r#type == "volume");
        for mount in named {
            self.store
                .acquire(&mount.source, container)
                .map_err(volume_error)?;
        }
        Ok(())
    }

    /// Releases the volumes that a container used.
    pub fn release(&self, container: &str) {
        if let Err(error) = self.store.release(container) {
            tracing::warn!(container, %error, "a volume could not be unmounted");
        }
    }

    /// Unmounts volumes that no container uses.
    pub fn sweep(&self) {
        if let Err(error) = self.store.sweep() {
            tracing::warn!(%error, "a volume could not be unmounted");
        }
    }

    /// Fills a volume, if it is empty, with the image's content.
    pub fn fill(&self, name: &str, source: &Path) -> Result<()> {
        self.store.fill(name, source).map_err(storage_error)
    }

    /// Disk usage of a volume in bytes; -1 if it cannot be read.
    pub fn size(&self, name: &str) -> i64 {
        self.store.usage(name).map_or(-1, |usage| usage.bytes as i64)
    }

    /// All volumes, sorted by name.
    pub fn list(&self) -> Result<Vec<Volume>> {
        self.store.list().map_err(volume_error)
    }

    /// Protects the volumes among `mounts` from [`Volumes::remove_unused`] until their container is in the registry.
    pub fn claim(&self, mounts: &[proto::Mount]) -> VolumeClaim<'_> {
        let volumes = mounts.iter().filter(|mount| mount.r#type == "volume");
        let names: Vec<_> = volumes.map(|mount| mount.source.clone()).collect();
        self.claimed().extend_from_slice(&names);
        VolumeClaim { volumes: self, names }
    }

    fn claimed(&self) -> MutexGuard<'_, Vec<String>> {
        self.claimed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes a volume that no container uses. `users` returns the ids of containers in the registry that use it.
    pub fn remove_unused(&self, name: &str, users: impl FnOnce() -> Vec<String>) -> Result<()> {
        // locked until the name is free: a container that is created meanwhile creates the volume again
        let claimed = self.claimed();
        let users = users();
        if !users.is_empty() || claimed.iter().any(|other| other == name) {
            let text = format!("remove {name}: volume is in use - [{}]", users.join(", "));
            return Err(EngineError::new(ErrorCode::VolumeInUse, text));
        }
        let removed = self.store.discard(name).map_err(volume_error)?;
        drop(claimed);
        removed.delete().map_err(volume_error)
    }

    /// Deletes a volume and its content.
    pub fn remove(&self, name: &str) -> Result<()> {
        self.store.remove(name).map_err(volume_error)
    }
}

/// A volume in the gRPC API.
pub fn describe(volume: Volume) -> proto::Volume {
    proto::Volume {
        name: volume.name,
        driver: volume.driver,
        labels: volume.labels.into_iter().collect(),
        options: volume.options.into_iter().collect(),
        mountpoint: volume.mountpoint.to_string_lossy().into_owned(),
        created_nanos: volume.created as i64 * 1_000_000_000,
        size: -1,
    }
}
