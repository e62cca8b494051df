use std::collections::HashMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use creel_storage::{Digest, StorageDriver};

use crate::catalog::ImageCatalog;
use crate::config::ImageConfig;
use crate::content::ContentStore;
use crate::error::{ImageError, Result};
use crate::image::Image;
use crate::metadata_file::MetadataFile;
use crate::migrations::{self, Stored};
use crate::reference::Reference;

/// The maximum size of a configuration or manifest.
pub(crate) const MAX_DOCUMENT: u64 = 16 << 20;

/// The images of a node: references, configurations and blobs, with their layers in a storage driver.
pub struct ImageStore {
    pub(crate) content: ContentStore,
    pub(crate) driver: Arc<dyn StorageDriver>,
    file: Mutex<MetadataFile>,
    catalog: RwLock<ImageCatalog>,
    leases: Mutex<HashMap<Digest, usize>>,
    /// When images were last used, if that is not on disk yet.
    uses: Mutex<HashMap<Digest, u64>>,
    /// Whether the build cache has changed since the metadata was written.
    pub(crate) steps_changed: AtomicBool,
}

impl ImageStore {
    /// Opens the images below the data root, with their layers in `driver`. Unused blobs and layers, such as those of
    /// a load that a crash interrupted, are deleted.
    pub fn open(data_root: &Path, driver: Arc<dyn StorageDriver>) -> Result<Self> {
        let content = ContentStore::open(data_root)?;
        let (file, mut metadata) = MetadataFile::open(data_root)?;
        metadata
            .references
            .retain(|_, id| metadata.images.contains_key(id));
        let read = |id: &Digest| (id.clone(), read_config(&content, id).map(|(config, _)| config));
        let mut stored = Stored {
            read_blob: &|id| content.read(id, MAX_DOCUMENT),
            configs: metadata.images.keys().map(read).collect(),
            metadata: &mut metadata,
        };
        migrations::run(&mut stored);
        let mut configs = HashMap::new();
        let mut damaged_steps = Vec::new();
        for (id, config) in stored.configs {
            match config {
                Ok(config) => drop(configs.insert(id, Arc::new(config))),
                Err(_) if metadata.images[&id].step.is_some() => damaged_steps.push(id),
                Err(error) => {
                    tracing::warn!(%id, %error, "an image's configuration is damaged");
                    // A configuration with the wrong digest is useless; the next load or pull replaces it.
                    content.remove(&id)?;
                }
            }
        }
        for id in damaged_steps {
            metadata.images.remove(&id);
        }
        let store = Self {
            content,
            driver,
            file: Mutex::new(file),
            catalog: RwLock::new(ImageCatalog::new(metadata, configs)),
            leases: Mutex::default(),
            uses: Mutex::default(),
            steps_changed: AtomicBool::new(false),
        };
        store.sweep()?;
        Ok(store)
    }

    /// The content store, which holds the blobs of the images.
    pub fn content(&self) -> &ContentStore {
        &self.content
    }

    /// The storage driver, which holds the layers.
    pub fn driver(&self) -> &Arc<dyn StorageDriver> {
        &self.driver
    }

    pub(crate) fn read_catalog(&self) -> RwLockReadGuard<'_, ImageCatalog> {
        self.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write_catalog(&self) -> RwLockWriteGuard<'_, ImageCatalog> {
        self.catalog.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn leases(&self) -> MutexGuard<'_, HashMap<Digest, usize>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn uses(&self) -> MutexGuard<'_, HashMap<Digest, u64>> {
        self.uses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Finds an image by reference, id, or prefix of an id.
    pub fn resolve(&self, name: &str) -> Result<Image> {
        let catalog = self.read_catalog();
        let id = catalog.find(name)?;
        catalog.image(&id)
    }

    /// The image with this id.
    pub fn get(&self, id: &Digest) -> Result<Image> {
        self.read_catalog().image(id)
    }

    /// Tags an image. A tag that another image has is moved.
    pub fn tag(&self, name: &str, reference: &str) -> Result<()> {
        let reference = Reference::parse(reference)?;
        if reference.digest().is_some() {
            return Err(ImageError::invalid(
                "refusing to create a tag with a digest reference",
            ));
        }
        let reference = reference.with_default_tag();
        self.change(|catalog| {
            let id = catalog.find(name)?;
            catalog.set_reference(&reference, &id);
            Ok(())
        })
    }

    /// The catalog for a change, once all blobs that it refers to are on disk. Nobody waits for the lock during a long sync.
    fn synced_catalog(&self) -> Result<RwLockWriteGuard<'_, ImageCatalog>> {
        for _ in 0..3 {
            self.content.sync()?;
            let catalog = self.write_catalog();
            if !self.content.is_unsynced() {
                return Ok(catalog);
            }
        }
        let catalog = self.write_catalog();
        self.content.sync()?;
        Ok(catalog)
    }

    /// Changes the metadata on disk and in memory. If writing fails, nothing is changed.
    pub(crate) fn change<T>(&self, work: impl FnOnce(&mut ImageCatalog) -> Result<T>) -> Result<T> {
        let mut catalog = self.synced_catalog()?;
        let uses = self.uses().clone();
        let result = catalog.transaction(|catalog| {
            let result = work(catalog)?;
            for (id, at) in &uses {
                if let Some(record) = catalog.touch(id) {
                    record.last_used = Some(*at);
                }
            }
            self.file().save(&catalog.metadata, &catalog.unsaved())?;
            Ok(result)
        })?;
        catalog.mark_saved();
        self.steps_changed.store(false, Ordering::Release);
        self.uses().retain(|id, at| uses.get(id) != Some(at));
        Ok(result)
    }

    fn file(&self) -> MutexGuard<'_, MetadataFile> {
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads and verifies a configuration. Returns it with its size.
pub(crate) fn read_config(content: &ContentStore, id: &Digest) -> Result<(ImageConfig, u64)> {
    let bytes = content.read(id, MAX_DOCUMENT)?;
    if Digest::of(&bytes) != *id {
        return Err(ImageError::archive(format!(
            "image configuration {id} is damaged"
        )));
    }
    let config = ImageConfig::parse(&bytes)
        .map_err(|e| ImageError::archive(format!("image configuration {id} cannot be read: {e}")))?;
    Ok((config, bytes.len() as u64))
}
