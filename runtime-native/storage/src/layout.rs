mod check;
mod records;
mod replace;

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use rustix::fs::{AtFlags, CWD, Gid, Mode, OFlags, Uid};

use self::records::{ContainerRecord, LayerRecord, RECORD, mark_synced, read_record, write_record};
use crate::copy;
use crate::digest::Digest;
use crate::driver::{ContainerInfo, Discarded, LayerInfo, PrepareOptions, Resources, check_id};
use crate::error::{ErrorKind, Result, StorageError};
use crate::tree;
use crate::unsynced::{Unsynced, boot_id};

/// The maximum number of layers in a chain; overlay supports 500.
pub const MAX_DEPTH: usize = 256;

/// The directories and records that all drivers share:
///
/// ```text
/// layers/<hex of the chain id>/   record.json and the layer's content
/// containers/<id>/                record.json and the container's own content
/// staging/                        incomplete or deleted content; emptied at start
/// ```
///
/// Everything in `layers` and `containers` is complete, because it was renamed from `staging`. Only a power failure
/// can damage it, since it is not synced immediately. A damaged container is completed by creating it again; a layer
/// that was not synced is removed and unpacked again.
pub(crate) struct Layout {
    root: PathBuf,
    resources: Option<Arc<dyn Resources>>,
    state: Mutex<State>,
    unsynced: Unsynced<(PathBuf, LayerRecord)>,
}

#[derive(Default)]
struct State {
    layers: HashMap<Digest, LayerInfo>,
    containers: HashMap<String, ContainerInfo>,
    /// Containers whose record is missing or damaged.
    damaged: HashSet<String>,
}

impl Layout {
    /// Opens or creates the directories below `root` and deletes incomplete content.
    pub(crate) fn open(root: &Path) -> Result<Self> {
        Self::with_resources(root, None)
    }

    /// The same for a driver that keeps content elsewhere.
    pub(crate) fn with_resources(root: &Path, resources: Option<Arc<dyn Resources>>) -> Result<Self> {
        make_private_dir(root)?;
        for directory in ["layers", "containers", "staging"] {
            make_private_dir(&root.join(directory))?;
        }
        // renamed directories keep the inodes that they got here
        tree::spread_directories(&root.join("staging"));
        let layout = Self {
            root: root.to_owned(),
            resources,
            state: Mutex::default(),
            unsynced: Unsynced::start(root.to_owned(), mark_synced)?,
        };
        layout.sweep()?;
        let mut state = State::default();
        for path in children(&root.join("layers"))? {
            match read_record::<LayerRecord>(&path) {
                Ok(record) if record.unsynced.as_ref().is_none_or(|boot| boot == boot_id()) => {
                    state.layers.insert(record.chain.clone(), record.info());
                    if record.unsynced.is_some() {
                        layout.unsynced.add((path, record));
                    }
                }
                Ok(record) => {
                    tracing::warn!(chain = %record.chain, "the machine stopped before a layer was synced to disk; it will be unpacked again");
                    drop(layout.discard(&path)?);
                }
                Err(error) => {
                    tracing::warn!(%error, "removing a damaged layer");
                    drop(layout.discard(&path)?);
                }
            }
        }
        for path in children(&root.join("containers"))? {
            match read_record::<ContainerRecord>(&path) {
                Ok(record) => {
                    state.containers.insert(record.id.clone(), record.into());
                }
                Err(error) => {
                    tracing::warn!(%error, "the root file system of a container is damaged");
                    let id = path.file_name().unwrap_or_default();
                    state.damaged.insert(id.to_string_lossy().into_owned());
                }
            }
        }
        *layout.lock() = state;
        Ok(layout)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    fn sweep(&self) -> Result<()> {
        for path in children(&self.root.join("staging"))? {
            drop(Discarded::new(path, self.resources.clone()));
        }
        Ok(())
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn layer_dir(&self, chain: &Digest) -> PathBuf {
        self.root.join("layers").join(chain.hex())
    }

    pub(crate) fn container_dir(&self, id: &str) -> PathBuf {
        self.root.join("containers").join(id)
    }

    /// A new empty directory that is deleted when dropped, unless it is committed.
    pub(crate) fn stage(&self) -> Result<Staged> {
        let path = self.root.join("staging").join(tree::unique("stage"));
        make_private_dir(&path)?;
        Ok(Staged(Discarded::new(path, self.resources.clone())))
    }

    pub(crate) fn layer(&self, chain: &Digest) -> Option<LayerInfo> {
        self.lock().layers.get(chain).cloned()
    }

    pub(crate) fn layers(&self) -> Vec<LayerInfo> {
        self.lock().layers.values().cloned().collect()
    }

    pub(crate) fn container(&self, id: &str) -> Result<ContainerInfo> {
        self.lock().containers.get(id).cloned().ok_or_else(|| {
            StorageError::new(
                ErrorKind::NotFound,
                format!("no root file system for container {id}"),
            )
        })
    }

    /// All containers, including damaged ones, whose layers are unknown.
    pub(crate) fn containers(&self) -> Vec<ContainerInfo> {
        let state = self.lock();
        let damaged = state.damaged.iter().map(|id| ContainerInfo {
            id: id.clone(),
            top: None,
            temporary: false,
            without_base: false,
        });
        state.containers.values().cloned().chain(damaged).collect()
    }

    /// Whether any part of a container's root exists.
    pub(crate) fn has_container(&self, id: &str) -> bool {
        let state = self.lock();
        state.containers.contains_key(id) || state.damaged.contains(id)
    }

    /// The chain ids from `top` to the bottom.
    pub(crate) fn stack(&self, top: Option<&Digest>) -> Result<Vec<Digest>> {
        let state = self.lock();
        let mut stack = Vec::new();
        let mut next = top;
        while let Some(chain) = next {
            let Some(layer) = state.layers.get(chain) else {
                return Err(StorageError::new(
                    ErrorKind::NotFound,
                    format!("no layer {chain}"),
                ));
            };
            next = layer.parent.as_ref();
            stack.push(chain.clone());
        }
        Ok(stack)
    }

    /// The properties of a new layer on `parent`, or an error if there are too many layers.
    pub(crate) fn plan_layer(&self, chain: &Digest, parent: Option<&Digest>) -> Result<LayerInfo> {
        let depth = self.stack(parent)?.len() + 1;
        if depth > MAX_DEPTH {
            let text = format!("too many layers: {depth}, but at most {MAX_DEPTH} are supported");
            return Err(StorageError::new(ErrorKind::InvalidArgument, text));
        }
        Ok(LayerInfo {
            chain: chain.clone(),
            parent: parent.cloned(),
            depth,
            size: 0,
        })
    }

    /// Makes a staged layer visible and schedules its sync to disk. If another thread has created the same layer,
    /// that one is used.
    pub(crate) fn commit_layer(&self, staged: Staged, info: LayerInfo) -> Result<LayerInfo> {
        let record = LayerRecord {
            unsynced: Some(boot_id().to_owned()),
            ..LayerRecord::from(info.clone())
        };
        write_record(staged.path(), &record)?;
        let target = self.layer_dir(&info.chain);
        let mut state = self.lock();
        if let Some(first) = state.layers.get(&info.chain) {
            return Ok(first.clone());
        }
        if info
            .parent
            .as_ref()
            .is_some_and(|parent| !state.layers.contains_key(parent))
        {
            return Err(StorageError::new(
                ErrorKind::NotFound,
                "the parent layer was removed meanwhile",
            ));
        }
        // The existing directory has no readable record, or the layer would be known.
        let damaged = match target.exists() {
            true => self.discard(&target)?,
            false => Discarded::default(),
        };
        staged.show(&target)?;
        state.layers.insert(info.chain.clone(), info.clone());
        drop(state);
        self.unsynced.add((target, record));
        drop(damaged);
        Ok(info)
    }

    /// Moves a layer out of sight.
    pub(crate) fn remove_layer(&self, chain: &Digest) -> Result<Discarded> {
        let mut state = self.lock();
        if !state.layers.contains_key(chain) {
            return Ok(Discarded::default());
        }
        if let Some(child) = state.layers.values().find(|l| l.parent.as_ref() == Some(chain)) {
            let text = format!("layer {chain} is in use by layer {}", child.chain);
            return Err(StorageError::new(ErrorKind::InUse, text));
        }
        if let Some(container) = state.containers.values().find(|c| c.top.as_ref() == Some(chain)) {
            let text = format!("layer {chain} is in use by container {}", container.id);
            return Err(StorageError::new(ErrorKind::InUse, text));
        }
        let discarded = self.discard(&self.layer_dir(chain))?;
        state.layers.remove(chain);
        Ok(discarded)
    }

    /// Makes a staged container root visible, or uses it to complete a damaged one.
    pub(crate) fn commit_container(
        &self,
        staged: Staged,
        id: &str,
        top: Option<&Digest>,
        options: &PrepareOptions,
    ) -> Result<()> {
        check_id(id)?;
        let record = ContainerRecord {
            id: id.to_owned(),
            top: top.cloned(),
            temporary: options.temporary,
            without_base: options.without_base,
        };
        write_record(staged.path(), &record)?;
        let mut state = self.lock();
        if state.containers.contains_key(id) {
            let text = format!("container {id} already has a root file system");
            return Err(StorageError::new(ErrorKind::AlreadyExists, text));
        }
        if let Some(top) = top
            && !state.layers.contains_key(top)
        {
            return Err(StorageError::new(ErrorKind::NotFound, format!("no layer {top}")));
        }
        match state.damaged.contains(id) {
            true => staged.complete(&self.container_dir(id))?,
            false => staged.show(&self.container_dir(id))?,
        }
        state.damaged.remove(id);
        state.containers.insert(id.to_owned(), record.into());
        Ok(())
    }

    /// Moves a container root, which must not be mounted, out of sight and then deletes it.
    pub(crate) fn remove_container(&self, id: &str) -> Result<()> {
        let mut state = self.lock();
        let discarded = self.discard(&self.container_dir(id))?;
        state.containers.remove(id);
        state.damaged.remove(id);
        drop(state);
        drop(discarded);
        Ok(())
    }

    fn discard(&self, path: &Path) -> Result<Discarded> {
        let trash = self.root.join("staging").join(tree::unique("trash"));
        fs::rename(path, &trash).map_err(|e| StorageError::path("remove", path, e))?;
        Ok(Discarded::new(trash, self.resources.clone()))
    }
}

/// A directory in `staging`, deleted when dropped.
pub(crate) struct Staged(Discarded);

impl Staged {
    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Moves it to its final path, without syncing.
    fn show(self, target: &Path) -> Result<()> {
        let path = self.path();
        fs::rename(path, target).map_err(|e| StorageError::path("create", target, e))?;
        self.0.keep();
        Ok(())
    }

    /// Moves those entries that `target` lacks. A damaged record counts as missing.
    fn complete(self, target: &Path) -> Result<()> {
        for path in children(self.path())? {
            let name = path.file_name().unwrap_or_default();
            let place = target.join(name);
            if name == RECORD || !place.exists() {
                fs::rename(&path, &place).map_err(|e| StorageError::path("create", &place, e))?;
            }
        }
        Ok(())
    }
}

/// Creates a directory, and missing parents, that only root may access.
pub(crate) fn make_private_dir(path: &Path) -> Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    let made = fs::DirBuilder::new().recursive(true).mode(0o710).create(path);
    made.map_err(|e| StorageError::path("create", path, e))
}

pub(crate) fn children(path: &Path) -> Result<Vec<PathBuf>> {
    let failed = |e| StorageError::path("read", path, e);
    fs::read_dir(path)
        .map_err(failed)?
        .map(|entry| Ok(entry.map_err(failed)?.path()))
        .collect()
}

/// Copies the metadata of the root directory below, if there is one. Owner and mode are always root's and 0755, as with Docker.
pub(crate) fn set_root_like(path: &Path, below: Option<&Path>) -> Result<()> {
    let set = || -> rustix::io::Result<()> {
        if let Some(below) = below {
            let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
            let below = rustix::fs::open(below, flags, Mode::empty())?;
            let parent = rustix::fs::open(path, flags, Mode::empty())?;
            copy::copy_metadata(&below, &parent, std::ffi::OsStr::new("."))?;
        }
        rustix::fs::chownat(CWD, path, Some(Uid::ROOT), Some(Gid::ROOT), AtFlags::empty())?;
        rustix::fs::chmodat(CWD, path, Mode::from_raw_mode(0o755), AtFlags::empty())
    };
    set().map_err(|e| StorageError::path("set attributes of", path, e))
}
