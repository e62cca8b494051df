//! The common part of all drivers: records, locks and the order of the steps.

mod repair;

use std::collections::HashMap;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use crate::changes::Change;
use crate::diff::{self, DiffOptions};
use crate::digest::Digest;
use crate::driver::{
    ContainerInfo, Discarded, GraphDriverData, LayerInfo, OpenArchive, PrepareOptions, StorageDriver,
    check_id,
};
use crate::error::{ErrorKind, Result, StorageError};
use crate::layout::{Layout, Staged};
use crate::migrations::long_paths::Mark;
use crate::tree::Usage;
use crate::walk::{ClampTimes, Visitor};

/// Returns a copy of a directory's mount with other file owners.
pub(crate) type Show<'a> = dyn Fn(&Path) -> std::io::Result<OwnedFd> + 'a;

/// The driver-specific part: how content is created, stacked and compared in the directories of a [`Layout`].
pub(crate) trait Backend: Send + Sync {
    /// Whether a mounted container reads its layers' directories, instead of a copy of them.
    const MOUNTS_LAYERS: bool = false;

    fn name(&self) -> &'static str;

    fn status(&self) -> Vec<(String, String)>;

    /// The name of the directory that holds a layer's files.
    fn content(&self) -> &'static str;

    /// The name of the directory with the files of a container's writable layer, which can become a layer's content.
    fn writable(&self) -> &'static str;

    /// The directory below the layers of every container, where the driver has one.
    fn base(&self, _: &Layout) -> Option<PathBuf> {
        None
    }

    /// Unpacks a layer on `parent` in the staged directory. Returns the size of the files in the archive.
    fn unpack(
        &self,
        layout: &Layout,
        staged: &Path,
        parent: Option<&Digest>,
        tar: &mut dyn Read,
    ) -> Result<u64>;

    /// A directory with a layer's files, and the mount that it needs, if any.
    fn view_layer(&self, layout: &Layout, chain: &Digest) -> Result<(PathBuf, Option<Staged>)> {
        Ok((layout.layer_dir(chain).join(self.content()), None))
    }

    /// Creates a container's content on `top` in the staged directory.
    fn fill(&self, layout: &Layout, staged: &Path, top: Option<&Digest>) -> Result<()>;

    /// Mounts a container's root, unless it is mounted already.
    fn mount(&self, layout: &Layout, container: &ContainerInfo) -> Result<PathBuf>;

    /// Mounts a container's root with other file owners; see [`StorageDriver::mount_shown`].
    fn mount_shown(&self, _: &Layout, _: &ContainerInfo, _: &Show<'_>) -> Result<Option<PathBuf>> {
        Ok(None)
    }

    /// The mount point of the container in `directory`.
    fn mounted(&self, directory: &Path) -> Option<PathBuf>;

    fn unmount(&self, directory: &Path) -> Result<()>;

    /// Waits until nothing uses the container's files any more after an unmount.
    fn wait_until_unused(&self, _directory: &Path) {}

    /// See [`StorageDriver::graph_driver_data`].
    fn graph_driver_data(&self, _: &Layout, _: &ContainerInfo) -> GraphDriverData {
        GraphDriverData::new()
    }

    /// See [`StorageDriver::layer_graph_driver_data`].
    fn layer_graph_driver_data(&self, _: &Layout, _: &Digest) -> GraphDriverData {
        GraphDriverData::new()
    }

    fn usage(&self, layout: &Layout, container: &ContainerInfo) -> Result<Usage>;

    /// Reports the container's own files and deletions.
    fn walk(&self, layout: &Layout, container: &ContainerInfo, visitor: &mut dyn Visitor) -> Result<()>;

    /// See [`StorageDriver::changes`].
    fn changes(&self, layout: &Layout, container: &ContainerInfo) -> Result<Vec<Change>>;
}

/// A storage driver: the common part around a [`Backend`].
pub(crate) struct Store<B> {
    layout: Layout,
    backend: B,
    /// One lock for each container, so that concurrent operations on different containers do not block each other.
    locks: Mutex<HashMap<String, Arc<Mutex<()>>>>,
    /// Held exclusively while a layer is replaced.
    replacing: RwLock<()>,
}

impl<B: Backend> Store<B> {
    pub(crate) fn new(layout: Layout, backend: B) -> Self {
        let store = Self {
            layout,
            backend,
            locks: Mutex::default(),
            replacing: RwLock::default(),
        };
        store.collect_replaced();
        store
    }

    /// No layer is replaced until the result is dropped.
    fn keep_layers(&self) -> RwLockReadGuard<'_, ()> {
        self.replacing.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn mount_with<T>(&self, id: &str, mount: impl FnOnce(&ContainerInfo) -> Result<T>) -> Result<T> {
        self.with_lock(id, || {
            let _shared = self.keep_layers();
            let container = self.layout.container(id)?;
            let directory = self.layout.container_dir(id);
            if Mark::Damaged.is_on(&directory) && !self.has_image_files(&directory) {
                Mark::Damaged.clear(&directory)?;
            }
            mount(&container)
        })
    }

    fn with_lock<T>(&self, id: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let mine = {
            let mut locks = self.locks.lock().unwrap_or_else(|p| p.into_inner());
            Arc::clone(locks.entry(id.to_owned()).or_default())
        };
        let result = {
            let _held = mine.lock().unwrap_or_else(|p| p.into_inner());
            work()
        };
        let mut locks = self.locks.lock().unwrap_or_else(|p| p.into_inner());
        if Arc::strong_count(&mine) == 2 {
            locks.remove(id);
        }
        result
    }
}

impl<B: Backend> StorageDriver for Store<B> {
    fn name(&self) -> &'static str {
        self.backend.name()
    }

    fn status(&self) -> Vec<(String, String)> {
        self.backend.status()
    }

    fn base(&self) -> Option<PathBuf> {
        self.backend.base(&self.layout)
    }

    fn apply_layer(&self, chain: &Digest, parent: Option<&Digest>, tar: &mut dyn Read) -> Result<LayerInfo> {
        if let Some(layer) = self.layout.layer(chain) {
            return Ok(layer);
        }
        let mut info = self.layout.plan_layer(chain, parent)?;
        let staged = self.stage_layer(parent)?;
        info.size = self.backend.unpack(&self.layout, staged.path(), parent, tar)?;
        self.layout.commit_layer(staged, info)
    }

    fn layer(&self, chain: &Digest) -> Option<LayerInfo> {
        self.layout.layer(chain)
    }

    fn layers(&self) -> Vec<LayerInfo> {
        self.layout.layers()
    }

    fn remove_layer(&self, chain: &Digest) -> Result<Discarded> {
        self.layout.remove_layer(chain)
    }

    fn check_layer(&self, chain: &Digest) -> Result<()> {
        self.layout.check_layer(chain, self.backend.content())
    }

    fn repair_layer(&self, chain: &Digest) -> Result<()> {
        self.layout.repair_layer(chain, self.backend.content())
    }

    fn upgrade_layer(&self, chain: &Digest, archive: &OpenArchive<'_>) -> Result<()> {
        self.with_lock(chain.as_str(), || self.repair(chain, archive))
    }

    fn containers_with_damaged_layers(&self) -> Vec<String> {
        self.damaged()
    }

    fn create(&self, id: &str, top: Option<&Digest>, options: &PrepareOptions) -> Result<()> {
        check_id(id)?;
        if let Some(key) = options.storage_opts.keys().next() {
            let text = format!("storage option {key:?} is not supported by {} here", self.name());
            return Err(StorageError::new(ErrorKind::InvalidArgument, text));
        }
        self.with_lock(id, || {
            if self
                .layout
                .container(id)
                .is_ok_and(|found| found.top.as_ref() == top)
            {
                return Ok(());
            }
            let _shared = self.keep_layers();
            self.layout.stack(top)?;
            let staged = self.layout.stage()?;
            self.backend.fill(&self.layout, staged.path(), top)?;
            self.layout.commit_container(staged, id, top, options)
        })
    }

    fn mount(&self, id: &str) -> Result<PathBuf> {
        self.mount_with(id, |container| self.backend.mount(&self.layout, container))
    }

    fn mount_shown(&self, id: &str, shown: &Show<'_>) -> Result<Option<PathBuf>> {
        self.mount_with(id, |container| {
            self.backend.mount_shown(&self.layout, container, shown)
        })
    }

    fn mounted(&self, id: &str) -> Option<PathBuf> {
        self.layout.container(id).ok()?;
        self.backend.mounted(&self.layout.container_dir(id))
    }

    fn release(&self, id: &str) -> Result<()> {
        self.with_lock(id, || {
            self.layout.container(id)?;
            self.backend.unmount(&self.layout.container_dir(id))
        })?;
        self.collect_replaced();
        Ok(())
    }

    fn remove(&self, id: &str) -> Result<()> {
        check_id(id)?;
        self.with_lock(id, || {
            if !self.layout.has_container(id) {
                return Ok(());
            }
            self.backend.unmount(&self.layout.container_dir(id))?;
            self.layout.remove_container(id)
        })?;
        self.collect_replaced();
        Ok(())
    }

    fn containers(&self) -> Vec<ContainerInfo> {
        self.layout.containers()
    }

    fn holds(&self, id: &str) -> bool {
        let container = self.layout.container(id);
        container.is_ok_and(|container| self.layout.stack(container.top.as_ref()).is_ok())
    }

    fn graph_driver_data(&self, id: &str) -> GraphDriverData {
        let Ok(container) = self.layout.container(id) else {
            return GraphDriverData::new();
        };
        self.backend.graph_driver_data(&self.layout, &container)
    }

    fn layer_graph_driver_data(&self, chain: &Digest) -> GraphDriverData {
        self.backend.layer_graph_driver_data(&self.layout, chain)
    }

    fn usage(&self, id: &str) -> Result<Usage> {
        self.backend.usage(&self.layout, &self.layout.container(id)?)
    }

    fn diff(&self, id: &str, leave_out: &[PathBuf], out: &mut dyn Write) -> Result<()> {
        let _shared = self.keep_layers();
        let container = self.layout.container(id)?;
        let options = DiffOptions {
            leave_out,
            max_mtime: None,
            is_live: true,
        };
        let walk = |layer: &mut dyn Visitor| self.backend.walk(&self.layout, &container, layer);
        diff::write(out, options, walk).map(drop)
    }

    fn write_layer(&self, id: &str, max_mtime: Option<i64>, out: &mut dyn Write) -> Result<u64> {
        let container = self.layout.container(id)?;
        let options = DiffOptions {
            leave_out: &[],
            max_mtime,
            is_live: false,
        };
        let walk = |layer: &mut dyn Visitor| self.backend.walk(&self.layout, &container, layer);
        diff::write(out, options, walk)
    }

    fn commit(&self, id: &str, chain: &Digest, size: u64, max_mtime: Option<i64>) -> Result<LayerInfo> {
        self.with_lock(id, || {
            let container = self.layout.container(id)?;
            let directory = self.layout.container_dir(id);
            self.backend.unmount(&directory)?;
            self.backend.wait_until_unused(&directory);
            if let Some(layer) = self.layout.layer(chain) {
                self.layout.remove_container(id)?;
                return Ok(layer);
            }
            if let Some(max_mtime) = max_mtime {
                let mut clamp = ClampTimes(max_mtime);
                self.backend.walk(&self.layout, &container, &mut clamp)?;
            }
            let mut info = self.layout.plan_layer(chain, container.top.as_ref())?;
            info.size = size;
            let staged = self.stage_layer(container.top.as_ref())?;
            let files = directory.join(self.backend.writable());
            std::fs::rename(&files, staged.path().join(self.backend.content()))
                .map_err(|e| StorageError::path("make a layer of", &files, e))?;
            let layer = self.layout.commit_layer(staged, info)?;
            self.layout.remove_container(id)?;
            Ok(layer)
        })
    }

    fn changes(&self, id: &str) -> Result<Vec<Change>> {
        let container = self.layout.container(id)?;
        self.backend.changes(&self.layout, &container)
    }
}
