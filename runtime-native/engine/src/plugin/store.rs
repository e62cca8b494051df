//! The records and files of managed plugins.
//!
//! ```text
//! plugins/<id>/plugin.json           the record
//! plugins/<id>/<content>/rootfs/     an upgrade writes another content, and then the record
//! plugins/<id>/<content>/blobs/      the manifest, the configuration and the layers, for a push
//! plugins/<id>/propagated-mount/
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use creel_image::Reference;
use creel_storage::Digest;
use serde::{Deserialize, Serialize};

use crate::dial::Address;
use crate::error::{EngineError, ErrorCode, Result, storage_error};
use crate::ids;
use crate::images::image_error;
use crate::plugin::dirs::unmount_below;
use crate::plugin::{Client, PluginDirs};
use crate::proto::{Plugin, PluginProcess};
use crate::write_file::write_file;

const RECORD: &str = "plugin.json";
const PROPAGATED: &str = "propagated-mount";

/// A managed plugin.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub plugin: Plugin,
    /// The name of the directory with its files.
    pub content: String,
    /// How it runs, if it is enabled.
    pub process: Option<PluginProcess>,
}

impl Record {
    pub fn describe(&self) -> Plugin {
        Plugin {
            enabled: self.process.is_some(),
            ..self.plugin.clone()
        }
    }
}

/// All managed plugins.
pub struct PluginStore {
    root: PathBuf,
    exec_root: PathBuf,
    by_name: RwLock<BTreeMap<String, Arc<Record>>>,
}

/// The files of a plugin while they are written. They are removed on drop, unless a record has them.
pub struct Content {
    store: Arc<PluginStore>,
    pub id: String,
    pub name: String,
    is_new_plugin: bool,
}

/// `rclone:latest` for `rclone` and for `docker.io/library/rclone`.
pub fn full_name(name: &str) -> Result<String> {
    Ok(Reference::parse(name)
        .map_err(image_error)?
        .with_default_tag()
        .familiar())
}

impl PluginStore {
    /// Reads the records, and removes the files of installations that did not finish.
    pub fn open(data_root: &Path, exec_root: &Path) -> Result<Self> {
        let store = Self {
            root: data_root.join("plugins"),
            exec_root: exec_root.join("plugins"),
            by_name: RwLock::default(),
        };
        for dir in fs::read_dir(&store.root).into_iter().flatten().flatten() {
            if let Err(error) = store.load(&dir.path()) {
                tracing::error!(%error, "cannot restore a plugin; it is ignored");
            }
        }
        Ok(store)
    }

    fn load(&self, dir: &Path) -> Result<()> {
        let path = dir.join(RECORD);
        let record: Record = match fs::read(&path) {
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return remove_dir(dir),
            Err(e) => return Err(EngineError::io(format_args!("read {}", path.display()), e)),
            Ok(json) => serde_json::from_slice(&json)
                .map_err(|e| EngineError::internal(format!("{} is damaged: {e}", path.display())))?,
        };
        let needed = [PROPAGATED, record.content.as_str()];
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let left: Vec<_> = entries
            .filter(|e| e.path().is_dir() && !needed.iter().any(|name| e.file_name() == *name))
            .collect();
        self.by_name
            .write()
            .expect("no panic while locked")
            .insert(record.plugin.name.clone(), Arc::new(record));
        left.iter().try_for_each(|entry| remove_dir(&entry.path()))
    }

    pub fn all(&self) -> Vec<Arc<Record>> {
        self.by_name
            .read()
            .expect("no panic while locked")
            .values()
            .cloned()
            .collect()
    }

    pub fn named(&self, name: &str) -> Option<Arc<Record>> {
        self.by_name
            .read()
            .expect("no panic while locked")
            .get(&full_name(name).ok()?)
            .cloned()
    }

    /// Finds a plugin by its name, or by a unique prefix of its id.
    pub fn find(&self, reference: &str) -> Result<Arc<Record>> {
        let mut found: Vec<_> = self.named(reference).into_iter().collect();
        if found.is_empty() && !reference.is_empty() {
            found.extend(
                self.all()
                    .into_iter()
                    .filter(|record| record.plugin.id.starts_with(reference)),
            );
        }
        match (found.pop(), found.is_empty()) {
            (Some(record), true) => Ok(record),
            (Some(_), false) => Err(EngineError::new(
                ErrorCode::AmbiguousId,
                format!("multiple IDs found with provided prefix: {reference}"),
            )),
            (None, _) => Err(EngineError::new(
                ErrorCode::NoSuchPlugin,
                format!("plugin {reference:?} not found"),
            )),
        }
    }

    /// The full form of a name that no plugin has.
    pub fn free_name(&self, name: &str) -> Result<String> {
        let name = full_name(name)?;
        self.named(&name).map_or(Ok(name.clone()), |_| Err(exists(&name)))
    }

    /// Adds or replaces a record. Blocks.
    pub fn save(&self, record: Record) -> Result<()> {
        let Plugin { id, name, .. } = &record.plugin;
        let mut all = self.by_name.write().expect("no panic while locked");
        if all.get(name).is_some_and(|other| other.plugin.id != *id) {
            return Err(exists(name));
        }
        let json = serde_json::to_vec(&record)
            .map_err(|e| EngineError::internal(format!("encode a plugin: {e}")))?;
        write_file(&self.root.join(id).join(RECORD), &json, true)?;
        all.insert(name.clone(), Arc::new(record));
        Ok(())
    }

    /// Removes a plugin that does not run, with its files. Blocks.
    pub fn remove(&self, record: &Record) -> Result<()> {
        let dir = self.root.join(&record.plugin.id);
        unmount_below(&dir)?;
        fs::remove_file(dir.join(RECORD))
            .map_err(|e| EngineError::io(format_args!("remove {}", dir.display()), e))?;
        self.by_name
            .write()
            .expect("no panic while locked")
            .remove(&record.plugin.name);
        remove_dir(&dir)
    }

    pub fn dirs(&self, record: &Record) -> PluginDirs {
        let dir = self.root.join(&record.plugin.id);
        PluginDirs {
            rootfs: dir.join(&record.content).join("rootfs"),
            run: self.exec_root.join(&record.plugin.id),
            propagated: dir.join(PROPAGATED),
            propagated_mount: record
                .process
                .as_ref()
                .map(|p| p.propagated_mount.clone())
                .unwrap_or_default(),
        }
    }

    /// The way to a plugin, if it is enabled.
    pub fn client(&self, record: &Record) -> Option<Client> {
        let (process, dirs) = (record.process.as_ref()?, self.dirs(record));
        Some(Client {
            name: record.plugin.name.clone(),
            address: Address::Unix(dirs.sockets().join(&process.socket)),
            kinds: process.kinds.clone().into(),
            timeout: (process.timeout_seconds > 0)
                .then(|| Duration::from_secs(process.timeout_seconds.into())),
            dirs: Some(dirs),
        })
    }

    /// The files that a record has now. If it has others when the result is dropped, they are removed.
    pub fn content_of(self: &Arc<Self>, record: &Record) -> Content {
        Content {
            store: self.clone(),
            id: record.plugin.id.clone(),
            name: record.content.clone(),
            is_new_plugin: false,
        }
    }

    /// Creates the directories for the files of a new plugin, or for other files of the one with this id.
    pub fn new_content(self: &Arc<Self>, id: Option<String>) -> Result<Content> {
        let content = Content {
            store: self.clone(),
            is_new_plugin: id.is_none(),
            id: id.unwrap_or_else(ids::new_id),
            name: ids::random_hex(6),
        };
        let create = |dir: PathBuf, mode| {
            let created = fs::DirBuilder::new().recursive(true).mode(mode).create(&dir);
            created.map_err(|e| EngineError::io(format_args!("create {}", dir.display()), e))
        };
        create(content.path("blobs"), 0o700)?;
        create(content.path("rootfs"), 0o755)?;
        Ok(content)
    }
}

impl Content {
    pub fn path(&self, name: &str) -> PathBuf {
        self.store.root.join(&self.id).join(&self.name).join(name)
    }

    pub fn blob(&self, digest: &Digest) -> PathBuf {
        self.path("blobs").join(digest.hex())
    }

    pub fn put_blob(&self, bytes: &[u8]) -> Result<Digest> {
        let digest = Digest::of(bytes);
        write_file(&self.blob(&digest), bytes, false).map(|()| digest)
    }

    /// Writes all files to disk, and then the record that has them. Blocks.
    pub fn commit(&self, plugin: Plugin) -> Result<()> {
        let dir = self.path("blobs");
        let synced = fs::File::open(&dir).and_then(|dir| Ok(rustix::fs::syncfs(dir)?));
        synced.map_err(|e| EngineError::io(format_args!("write {}", dir.display()), e))?;
        self.store.save(Record {
            plugin: Plugin {
                id: self.id.clone(),
                ..plugin
            },
            content: self.name.clone(),
            process: None,
        })
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        let dir = self.store.root.join(&self.id);
        let unused = match self.store.all().iter().find(|record| record.plugin.id == self.id) {
            Some(record) if record.content == self.name => return,
            None if self.is_new_plugin => dir,
            _ => dir.join(&self.name),
        };
        // What fails is removed at the next start.
        tokio::task::spawn_blocking(move || remove_dir(&unused));
    }
}

fn remove_dir(dir: &Path) -> Result<()> {
    unmount_below(dir)?;
    creel_storage::remove_tree(dir).map_err(storage_error)
}

fn exists(name: &str) -> EngineError {
    EngineError::new(ErrorCode::NameInUse, format!("plugin {name} already exists"))
}
