//! Named volumes of the `local` driver: `volumes/<name>/_data` below the data root.

mod device;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};

use creel_failure::OrWarn;
use serde::{Deserialize, Serialize};

use crate::copy;
use crate::error::{ErrorKind, Result, StorageError};
use crate::layout::make_private_dir;
use crate::tree;
use crate::tree::Usage;
use device::Device;

const DATA: &str = "_data";
const RECORD: &str = "volume.json";

/// A named volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub name: String,
    /// Always `local`.
    pub driver: String,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// Seconds since 1970.
    pub created: u64,
    /// The directory with the content; not saved in the record.
    #[serde(skip)]
    pub mountpoint: PathBuf,
}

/// The named volumes of a node.
pub struct VolumeStore {
    root: PathBuf,
    /// Never locked while a file system is asked: that may take long, and must not delay other volumes.
    state: Mutex<State>,
    unlocked: Condvar,
}

#[derive(Default)]
struct State {
    /// The users of mounted volumes, by volume name.
    users: HashMap<String, HashSet<String>>,
    /// The volumes that are being created, mounted, unmounted or removed.
    locked: HashSet<String>,
}

/// The right to change one volume.
struct VolumeLock<'a>(&'a VolumeStore, &'a str);

impl Drop for VolumeLock<'_> {
    fn drop(&mut self) {
        self.0.state().locked.remove(self.1);
        self.0.unlocked.notify_all();
    }
}

/// The content of a volume that does not exist any more. What is not deleted now is deleted at the next start.
#[must_use]
pub struct RemovedVolume(PathBuf);

impl RemovedVolume {
    /// Deletes the files, which takes long if they are many.
    pub fn delete(self) -> Result<()> {
        tree::remove_tree(&self.0)
    }
}

impl VolumeStore {
    /// Opens the volumes below the data root and deletes incomplete ones.
    pub fn open(data_root: &Path) -> Result<Self> {
        let root = data_root.join("volumes");
        make_private_dir(&root)?;
        for entry in fs::read_dir(&root)
            .map_err(|e| StorageError::path("read", &root, e))?
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with('.') {
                tree::remove_tree(&entry.path())?;
            }
        }
        Ok(Self {
            root,
            state: Mutex::default(),
            unlocked: Condvar::new(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|p| p.into_inner())
    }

    fn lock<'a>(&'a self, name: &'a str) -> VolumeLock<'a> {
        let waited = self
            .unlocked
            .wait_while(self.state(), |state| state.locked.contains(name));
        waited
            .unwrap_or_else(|p| p.into_inner())
            .locked
            .insert(name.to_owned());
        VolumeLock(self, name)
    }

    /// Creates a volume, or returns the existing one with this name; like Docker, this does not change its labels and
    /// options. The options `type`, `o` and `device` state what to mount while the volume is used.
    pub fn create(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
        options: BTreeMap<String, String>,
    ) -> Result<Volume> {
        check_name(name)?;
        Device::of(&options)?;
        let _lock = self.lock(name);
        if let Ok(found) = self.inspect(name) {
            return Ok(found);
        }
        let created = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        let volume = Volume {
            name: name.to_owned(),
            driver: "local".to_owned(),
            labels,
            options,
            created,
            mountpoint: self.root.join(name).join(DATA),
        };
        let staged = self.root.join(tree::unique(".stage"));
        if let Err(error) = self.write(&staged, &volume) {
            tree::remove_tree(&staged).or_warn("remove an unfinished volume");
            return Err(error);
        }
        Ok(volume)
    }

    fn write(&self, staged: &Path, volume: &Volume) -> Result<()> {
        use std::os::unix::fs::PermissionsExt;
        let data = staged.join(DATA);
        make_private_dir(&data)?;
        fs::set_permissions(&data, fs::Permissions::from_mode(0o755))
            .map_err(|e| StorageError::path("set mode of", &data, e))?;
        write_record(staged, volume)?;
        let target = self.root.join(&volume.name);
        fs::rename(staged, &target).map_err(|e| StorageError::path("create", &target, e))?;
        tree::fsync_dir(&self.root)
    }

    /// Sets these labels of a volume. Its other labels stay.
    pub fn label(&self, name: &str, labels: impl IntoIterator<Item = (String, String)>) -> Result<()> {
        let _lock = self.lock(name);
        let mut volume = self.inspect(name)?;
        volume.labels.extend(labels);
        write_record(&self.root.join(name), &volume)
    }

    /// The volume with this name.
    pub fn inspect(&self, name: &str) -> Result<Volume> {
        let missing = || StorageError::new(ErrorKind::NotFound, format!("get {name}: no such volume"));
        check_name(name).map_err(|_| missing())?;
        let directory = self.root.join(name);
        let path = directory.join(RECORD);
        let bytes = fs::read(&path).map_err(|e| match e.kind() {
            std::io::ErrorKind::NotFound => missing(),
            _ => StorageError::path("read", &path, e),
        })?;
        let mut volume: Volume = serde_json::from_slice(&bytes)
            .map_err(|e| StorageError::path("read", &path, std::io::Error::from(e)))?;
        volume.mountpoint = directory.join(DATA);
        Ok(volume)
    }

    /// All volumes by name.
    pub fn list(&self) -> Result<Vec<Volume>> {
        let mut volumes = Vec::new();
        for entry in fs::read_dir(&self.root)
            .map_err(|e| StorageError::path("read", &self.root, e))?
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') {
                continue;
            }
            match self.inspect(&name) {
                Ok(volume) => volumes.push(volume),
                Err(error) => tracing::warn!(%error, "ignoring a damaged volume"),
            }
        }
        volumes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(volumes)
    }

    /// Deletes a volume and its content. The caller must check that no container uses it.
    pub fn remove(&self, name: &str) -> Result<()> {
        self.discard(name)?.delete()
    }

    /// The quick part of [`VolumeStore::remove`]: afterwards the volume does not exist, and its name is free.
    pub fn discard(&self, name: &str) -> Result<RemovedVolume> {
        let _lock = self.lock(name);
        let volume = self.inspect(name)?;
        self.state().users.remove(name);
        while tree::is_mount_point(&volume.mountpoint) && tree::unmount(&volume.mountpoint)? {}
        let trash = self.root.join(tree::unique(".trash"));
        let path = self.root.join(name);
        fs::rename(&path, &trash).map_err(|e| StorageError::path("remove", &path, e))?;
        tree::fsync_dir(&self.root)?;
        Ok(RemovedVolume(trash))
    }

    /// Mounts a volume with mount options, unless it is mounted already, until [`VolumeStore::release`] is called for
    /// its last user. Other volumes need no mount.
    pub fn acquire(&self, name: &str, user: &str) -> Result<()> {
        let _lock = self.lock(name);
        let volume = self.inspect(name)?;
        let Some(device) = Device::of(&volume.options)? else {
            return Ok(());
        };
        if !tree::is_mount_point(&volume.mountpoint) {
            device.mount(&volume)?;
        }
        self.state()
            .users
            .entry(name.to_owned())
            .or_default()
            .insert(user.to_owned());
        Ok(())
    }

    /// Releases a volume; after its last user, it is unmounted.
    pub fn release(&self, user: &str) -> Result<()> {
        let unused: Vec<_> = (self.state().users)
            .extract_if(|_, users| users.remove(user) && users.is_empty())
            .collect();
        let mut result = Ok(());
        for (name, _) in unused {
            let _lock = self.lock(&name);
            // It may have got another user, or have been removed, meanwhile.
            if self.state().users.contains_key(&name) {
                continue;
            }
            let unmounted = match self.inspect(&name) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                found => found.and_then(|volume| tree::unmount(&volume.mountpoint)),
            };
            result = result.and(unmounted.map(drop));
        }
        result
    }

    /// Unmounts volumes without users, which an earlier process left mounted.
    pub fn sweep(&self) -> Result<()> {
        for volume in self.list()? {
            let _lock = self.lock(&volume.name);
            let idle = !volume.options.is_empty() && !self.state().users.contains_key(&volume.name);
            while idle && tree::is_mount_point(&volume.mountpoint) && tree::unmount(&volume.mountpoint)? {}
        }
        Ok(())
    }

    /// Fills an empty volume with a copy of the content of `source`, completely or not at all.
    pub fn fill(&self, name: &str, source: &Path, directory: Option<&Path>) -> Result<()> {
        let data = self.inspect(name)?.mountpoint;
        let staging = if tree::is_mount_point(&data) {
            &data
        } else {
            &self.root
        };
        fill(directory.unwrap_or(&data), staging, source)
    }

    /// Disk usage of the volume's content.
    pub fn usage(&self, name: &str) -> Result<Usage> {
        tree::usage(&self.inspect(name)?.mountpoint)
    }
}

/// Fills the directory `data`, if it is empty, with a copy of the content of `source`. The copy is made in `staging`, which
/// must be on the same file system.
pub fn fill(data: &Path, staging: &Path, source: &Path) -> Result<()> {
    let failed = |e| StorageError::path("copy", source, e);
    if fs::read_dir(data).map_err(failed)?.next().is_some() {
        return Ok(());
    }
    let staged = staging.join(tree::unique(".stage"));
    let filled = make_private_dir(&staged).and_then(|()| {
        copy::copy_tree(source, &staged).map_err(failed)?;
        for entry in fs::read_dir(&staged).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            fs::rename(staged.join(&name), data.join(&name)).map_err(failed)?;
        }
        Ok(())
    });
    tree::remove_tree(&staged).or_warn("remove an unfinished copy");
    // Last, since changes in a directory modify its time.
    filled.and_then(|()| copy::copy_own_metadata(source, data).map_err(failed))
}

fn write_record(directory: &Path, volume: &Volume) -> Result<()> {
    let record = serde_json::to_vec(volume)
        .map_err(|e| StorageError::path("write", directory, std::io::Error::from(e)))?;
    tree::write_atomic(&directory.join(RECORD), &record)
}

fn check_name(name: &str) -> Result<()> {
    let mut bytes = name.bytes();
    let first = bytes.next().is_some_and(|b| b.is_ascii_alphanumeric());
    let rest = bytes.all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'));
    if first && rest && name.len() >= 2 && name.len() <= 255 {
        return Ok(());
    }
    let text = format!(
        "{name:?} includes invalid characters for a local volume name, only \"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are \
         allowed. If you intended to pass a host directory, use absolute path"
    );
    Err(StorageError::new(ErrorKind::InvalidArgument, text))
}
