//! Saves networks and sandboxes for restarts of the engine: one small file each.

use crate::types::error::{Context, Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The directories under the exec root.
pub(crate) struct RecordStore {
    root: PathBuf,
}

impl RecordStore {
    pub(crate) fn open(root: &Path) -> Result<Self> {
        for folder in ["netns", "overlays", "networks", "sandboxes", "node"] {
            let path = root.join(folder);
            fs::create_dir_all(&path).context(|| format!("make {}", path.display()))?;
        }
        Ok(Self {
            root: root.to_path_buf(),
        })
    }

    /// The mount point of a sandbox's namespace.
    pub(crate) fn netns_path(&self, sandbox: &str) -> PathBuf {
        self.root.join("netns").join(sandbox)
    }

    /// The directory with the mount points of the sandboxes' namespaces.
    pub(crate) fn sandboxes_dir(&self) -> PathBuf {
        self.root.join("netns")
    }

    /// The directory with the mount points of the overlays' namespaces.
    pub(crate) fn overlays_dir(&self) -> PathBuf {
        self.root.join("overlays")
    }

    /// Whether there is a record with this id.
    pub(crate) fn contains(&self, folder: &str, id: &str) -> bool {
        self.file(folder, id).exists()
    }

    /// The mount point of an overlay's namespace.
    pub(crate) fn overlay_path(&self, network: &str) -> PathBuf {
        self.root.join("overlays").join(network)
    }

    fn file(&self, folder: &str, id: &str) -> PathBuf {
        self.root.join(folder).join(format!("{id}.json"))
    }

    /// Writes one record atomically. Only root may read it: networks have keys.
    pub(crate) fn save(&self, folder: &str, id: &str, record: &impl Serialize) -> Result<()> {
        let path = self.file(folder, id);
        let what = || format!("write {}", path.display());
        let bytes = serde_json::to_vec(record)
            .map_err(io::Error::from)
            .context(what)?;
        let new = path.with_extension("new");
        let mut options = fs::OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        options
            .open(&new)
            .context(what)?
            .write_all(&bytes)
            .context(what)?;
        fs::rename(&new, &path).context(what)
    }

    pub(crate) fn delete(&self, folder: &str, id: &str) -> Result<()> {
        let path = self.file(folder, id);
        match fs::remove_file(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(Error::system(format!("remove {}", path.display()), e))
            }
            _ => Ok(()),
        }
    }

    /// Reads all records of a directory and returns them with the paths of unreadable files. Temporary files of
    /// interrupted writes are deleted.
    pub(crate) fn load<T: DeserializeOwned>(&self, folder: &str) -> Result<(Vec<T>, Vec<PathBuf>)> {
        let path = self.root.join(folder);
        let (mut records, mut unreadable) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(&path).context(|| format!("read {}", path.display()))? {
            let file = entry.context(|| format!("read {}", path.display()))?.path();
            if file.extension().is_some_and(|e| e == "new") {
                fs::remove_file(&file).context(|| format!("remove {}", file.display()))?;
            }
            if file.extension().is_none_or(|e| e != "json") {
                continue;
            }
            match fs::read(&file)
                .ok()
                .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            {
                Some(record) => records.push(record),
                None => unreadable.push(file),
            }
        }
        Ok((records, unreadable))
    }
}
