//! The driver `local`: directories below the data root, and what is mounted on them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use creel_storage::volumes::{self, VolumeStore};
use creel_storage::{ErrorKind, StorageError};

use super::driver::VolumeDriver;
use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result, storage_error};
use crate::proto::{LabelVolumeRequest, Volume};

/// The name of the driver.
pub(super) const NAME: &str = "local";

pub(super) struct Local(Arc<VolumeStore>);

impl Local {
    pub(super) fn open(data_root: &Path) -> Result<Self> {
        Ok(Self(Arc::new(
            VolumeStore::open(data_root).map_err(volume_error)?,
        )))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.inspect(name).is_ok()
    }

    pub(super) async fn label(&self, request: LabelVolumeRequest) -> Result<()> {
        self.with_store(&request.name, |store, name| store.label(name, request.labels))
            .await
    }

    /// Unmounts volumes without users.
    pub(super) fn sweep(&self) -> Result<()> {
        self.0.sweep().map_err(volume_error)
    }

    async fn with_store<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&VolumeStore, &str) -> creel_storage::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (store, name) = (self.0.clone(), name.to_owned());
        blocking(move || work(&store, &name).map_err(volume_error)).await
    }
}

#[tonic::async_trait]
impl VolumeDriver for Local {
    fn name(&self) -> &str {
        NAME
    }

    async fn create(&self, wanted: Volume) -> Result<(Volume, bool)> {
        let is_new = !self.has(&wanted.name);
        let (labels, options) = (
            wanted.labels.into_iter().collect(),
            wanted.options.into_iter().collect(),
        );
        self.with_store(&wanted.name, |store, name| store.create(name, labels, options))
            .await
            .map(|volume| (describe(volume), is_new))
    }

    async fn inspect(&self, name: &str) -> Result<Volume> {
        self.0.inspect(name).map(describe).map_err(volume_error)
    }

    async fn list(&self, sizes: bool) -> Result<Vec<Volume>> {
        self.with_store("", move |store, _| {
            let mut all: Vec<_> = store.list()?.into_iter().map(describe).collect();
            for volume in all.iter_mut().filter(|_| sizes) {
                volume.size = store.usage(&volume.name).map_or(-1, |usage| usage.bytes as i64);
            }
            Ok(all)
        })
        .await
    }

    async fn remove(&self, name: &str) -> Result<()> {
        self.with_store(name, VolumeStore::remove).await
    }

    async fn mount(&self, name: &str, user: &str) -> Result<()> {
        let user = user.to_owned();
        self.with_store(name, move |store, name| store.acquire(name, &user))
            .await
    }

    async fn unmount(&self, user: &str) -> Result<()> {
        self.with_store(user, VolumeStore::release).await
    }

    fn path(&self, name: &str, _: &str) -> Result<PathBuf> {
        Ok(self.0.inspect(name).map_err(volume_error)?.mountpoint)
    }

    fn fill(&self, name: &str, _: &str, source: &Path, directory: Option<&Path>) -> Result<()> {
        self.0.fill(name, source, directory).map_err(storage_error)
    }
}

fn volume_error(error: StorageError) -> EngineError {
    match error.kind() {
        ErrorKind::NotFound => EngineError::new(ErrorCode::NoSuchVolume, error.to_string()),
        _ => storage_error(error),
    }
}

fn describe(volume: volumes::Volume) -> Volume {
    Volume {
        name: volume.name,
        driver: volume.driver,
        labels: volume.labels.into_iter().collect(),
        options: volume.options.into_iter().collect(),
        mountpoint: volume.mountpoint.to_string_lossy().into_owned(),
        created_nanos: volume.created as i64 * 1_000_000_000,
        size: -1,
        scope: None,
        status: None,
    }
}
