//! A build that runs, with everything that it uses until it ends.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use creel_image::{Image, ImageStore, Lease};
use creel_storage::{Digest, PrepareOptions, StorageDriver};
use tokio::sync::watch;

use super::directories::CacheDirectory;
use crate::error::storage_error;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids::random_hex;
use crate::images::image_error;
use crate::proto::{FileSource, FilesRef, StepResult, file_source};

/// One build. Its files are deleted, and its images may be removed, when the last operation has dropped it.
pub(crate) struct Build {
    pub(super) id: String,
    dir: PathBuf,
    store: Arc<ImageStore>,
    storage: Arc<dyn StorageDriver>,
    ended: watch::Sender<bool>,
    /// Has its id until its files are deleted.
    undeleted: watch::Sender<HashSet<String>>,
    /// The images and results that it uses, by id. They stay usable even if they are removed meanwhile.
    images: Mutex<HashMap<String, Image>>,
    leases: Mutex<Vec<Lease<'static>>>,
    /// Mounted root file systems of images, by the images' ids.
    roots: Mutex<HashMap<String, FilesRoot>>,
    files: Mutex<HashMap<String, ReceivedFiles>>,
}

/// A directory with received files.
struct ReceivedFiles {
    path: PathBuf,
    _kept: Option<CacheDirectory>,
}

/// An image's files in a directory, without the files that the engine adds for containers. It is removed on drop.
pub(super) struct FilesRoot {
    id: String,
    pub(super) path: PathBuf,
    storage: Arc<dyn StorageDriver>,
}

impl Drop for FilesRoot {
    fn drop(&mut self) {
        if let Err(error) = self.storage.remove(&self.id) {
            tracing::warn!(%error, "a directory of a build could not be removed; the next start of the engine does it");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Build {
    pub(super) fn create(
        id: String,
        dir: PathBuf,
        store: Arc<ImageStore>,
        storage: Arc<dyn StorageDriver>,
        undeleted: watch::Sender<HashSet<String>>,
    ) -> Result<Self> {
        super::create_private(&dir)?;
        undeleted.send_if_modified(|ids| ids.insert(id.clone()));
        Ok(Self {
            id,
            dir,
            store,
            storage,
            ended: watch::Sender::new(false),
            undeleted,
            images: Mutex::default(),
            leases: Mutex::default(),
            roots: Mutex::default(),
            files: Mutex::default(),
        })
    }

    /// Interrupts all its operations.
    pub(super) fn end(&self) {
        self.ended.send_replace(true);
    }

    /// Returns when the build ends.
    pub(super) async fn ended(&self) {
        let mut ended = self.ended.subscribe();
        // The sender lives in `self`, so this cannot fail.
        let _ = ended.wait_for(|ended| *ended).await;
    }

    /// Whether the build has ended.
    pub(super) fn has_ended(&self) -> bool {
        *self.ended.borrow()
    }

    /// A path in the build's directory that is not used yet.
    pub(super) fn new_path(&self) -> PathBuf {
        self.dir.join(random_hex(8))
    }

    /// Keeps a result, and the lease that protects it, until the build ends.
    pub(super) fn keep(&self, image: Image, lease: Lease<'static>) -> StepResult {
        let top = image.top_layer().and_then(|chain| self.storage.layer(chain));
        let result = StepResult {
            image: image.id.to_string(),
            diff_ids: (image.config.rootfs.diff_ids.iter())
                .map(ToString::to_string)
                .collect(),
            size: top.map_or(0, |layer| layer.size as i64),
            created_nanos: image.record.step.as_ref().map_or(0, |step| step.created_nanos),
            config: Vec::new(),
        };
        lock(&self.leases).push(lease);
        lock(&self.images).insert(result.image.clone(), image);
        result
    }

    /// The image or result with this id; none for an empty id. Its content stays until the build ends. Blocks.
    pub(super) fn image(&self, id: &str) -> Result<Option<Image>> {
        if id.is_empty() {
            return Ok(None);
        }
        if let Some(image) = lock(&self.images).get(id) {
            return Ok(Some(image.clone()));
        }
        let missing = |_| EngineError::new(ErrorCode::NoSuchImage, format!("No such image: {id}"));
        let digest: Digest = id.parse().map_err(missing)?;
        let mut lease = self.store.shared_lease();
        let image = self.store.hold(&digest, &mut lease).map_err(image_error)?;
        // A step on a damaged layer would put the damage into the cache.
        self.store.upgrade_layers(&image).map_err(image_error)?;
        // Unpacked again after a power failure or a change of the storage driver.
        self.store.ensure_layers(&image, |_| {}).map_err(image_error)?;
        lock(&self.leases).push(lease);
        lock(&self.images).insert(id.to_owned(), image.clone());
        Ok(Some(image))
    }

    /// A root file system of its own with the files of an image, to write to. Blocks.
    pub(super) fn files_root(&self, image: Option<&Image>) -> Result<FilesRoot> {
        let id = format!("build-{}", random_hex(16));
        let options = PrepareOptions {
            temporary: true,
            without_base: true,
            ..PrepareOptions::default()
        };
        // Removed on drop, also if it could not be mounted.
        let mut root = FilesRoot {
            id,
            path: PathBuf::new(),
            storage: self.storage.clone(),
        };
        let top = image.and_then(Image::top_layer);
        let prepared = self.storage.prepare(&root.id, top, &options);
        root.path = prepared.map_err(storage_error)?;
        Ok(root)
    }

    /// The directory with the files of a source, which nobody may change. Blocks.
    pub(super) fn source(&self, source: Option<&FileSource>) -> Result<PathBuf> {
        let kind = source.and_then(|source| source.kind.as_ref());
        match kind {
            Some(file_source::Kind::Files(id)) => {
                let files = lock(&self.files);
                let found = files.get(id).map(|files| files.path.clone());
                found.ok_or_else(|| {
                    EngineError::invalid(format!("the build has received no files with the id {id:?}"))
                })
            }
            Some(file_source::Kind::Image(id)) => {
                let image = self.image(id)?;
                let mut roots = lock(&self.roots);
                if let Some(root) = roots.get(id) {
                    return Ok(root.path.clone());
                }
                let root = self.files_root(image.as_ref())?;
                let path = root.path.clone();
                roots.insert(id.clone(), root);
                Ok(path)
            }
            None => Err(EngineError::invalid("a source of files is missing")),
        }
    }

    /// Adds a directory with received files, whose size is `size`.
    pub(super) fn add_files(
        &self,
        path: &Path,
        size: u64,
        digest: String,
        kept: Option<CacheDirectory>,
    ) -> FilesRef {
        let id = random_hex(16);
        let files = ReceivedFiles {
            path: path.to_owned(),
            _kept: kept,
        };
        lock(&self.files).insert(id.clone(), files);
        FilesRef {
            id,
            size: size as i64,
            digest,
        }
    }
}

impl FilesRoot {
    /// The id under which the storage driver has it.
    pub(super) fn id(&self) -> &str {
        &self.id
    }
}

impl Drop for Build {
    fn drop(&mut self) {
        let take = |roots: &Mutex<HashMap<String, FilesRoot>>| std::mem::take(&mut *lock(roots));
        let (roots, files) = (take(&self.roots), std::mem::take(&mut *lock(&self.files)));
        let (leases, dir) = (std::mem::take(&mut *lock(&self.leases)), self.dir.clone());
        let (id, undeleted) = (self.id.clone(), self.undeleted.clone());
        // Deleting many files takes a while.
        let cleanup = move || {
            drop((roots, files));
            if let Err(error) = creel_storage::remove_tree(&dir) {
                tracing::warn!(%error, "the files of a build could not be removed; the next start of the engine does it");
            }
            drop(leases);
            undeleted.send_if_modified(|ids| ids.remove(&id));
        };
        if let Err(error) = std::thread::Builder::new()
            .name("end-build".into())
            .spawn(cleanup)
        {
            tracing::warn!(%error, "cannot start a thread to clean up after a build");
        }
    }
}
