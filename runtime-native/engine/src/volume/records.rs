//! The volumes of plugins that this node has created or used: their drivers, and what plugins do not keep, such as labels.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::RwLock;

use creel_storage::Digest;

use crate::error::{EngineError, Result};
use crate::proto::Volume;
use crate::write_file::write_file;

/// One JSON file for each volume.
pub(super) struct Records {
    dir: PathBuf,
    by_name: RwLock<BTreeMap<String, Volume>>,
}

impl Records {
    pub(super) fn open(dir: PathBuf) -> Self {
        let mut by_name = BTreeMap::new();
        let files = fs::read_dir(&dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|file| file.path());
        for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "json")) {
            match serde_json::from_slice::<Volume>(&fs::read(&path).unwrap_or_default()) {
                Ok(volume) => drop(by_name.insert(volume.name.clone(), volume)),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "ignoring the damaged record of a volume")
                }
            }
        }
        Self {
            dir,
            by_name: RwLock::new(by_name),
        }
    }

    /// Plugins allow any name.
    fn path(&self, name: &str) -> PathBuf {
        self.dir
            .join(format!("{}.json", Digest::of(name.as_bytes()).hex()))
    }

    pub(super) fn get(&self, name: &str) -> Option<Volume> {
        self.by_name
            .read()
            .expect("no panic while locked")
            .get(name)
            .cloned()
    }

    pub(super) fn all(&self) -> Vec<Volume> {
        self.by_name
            .read()
            .expect("no panic while locked")
            .values()
            .cloned()
            .collect()
    }

    /// Blocks.
    pub(super) fn put(&self, volume: Volume) -> Result<()> {
        // Options may have passwords.
        let created = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir);
        created.map_err(|e| EngineError::io(format_args!("create {}", self.dir.display()), e))?;
        let json = serde_json::to_vec(&volume)
            .map_err(|e| EngineError::internal(format!("encode a volume: {e}")))?;
        write_file(&self.path(&volume.name), &json, true)?;
        self.by_name
            .write()
            .expect("no panic while locked")
            .insert(volume.name.clone(), volume);
        Ok(())
    }

    pub(super) fn delete(&self, name: &str) -> Result<()> {
        if self
            .by_name
            .write()
            .expect("no panic while locked")
            .remove(name)
            .is_none()
        {
            return Ok(());
        }
        fs::remove_file(self.path(name))
            .map_err(|e| EngineError::io(format_args!("remove the record of the volume {name}"), e))
    }
}
