//! A thin pool on two sparse files, and its devices. The directory of a layer or container owns the device whose number it has in
//! `device/id`. That file is written before the device is created and deleted after it, so a crash leaves no device without an owner.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};

use super::programs::{LoopDevice, dmsetup, run};
use crate::driver::Resources;
use crate::error::{ErrorKind, Result, StorageError};
use crate::layout::{children, make_private_dir, set_root_like};
use crate::tree::write_atomic;

/// The directory with the number of a device.
pub(super) const DEVICE: &str = "device";
const MOUNT_POINT: &str = "mnt";
const SECTOR: u64 = 512;
const BLOCK_BYTES: u64 = 64 << 10;
const DATA_BYTES: u64 = 100 << 30;
const METADATA_BYTES: u64 = 2 << 30;
const DEVICE_BYTES: u64 = 16 << 30;
/// The device with an empty file system, of which the lowest layers are snapshots.
const BASE: u32 = 0;

#[derive(Debug)]
pub(super) struct Pool {
    name: String,
    root: PathBuf,
    /// The numbers that have an owner. Locked while devices are changed.
    owned: Mutex<BTreeSet<u32>>,
}

/// The files of the device that is mounted in a directory. They are below the file system's root, which has `lost+found`.
pub(super) fn files(directory: &Path) -> PathBuf {
    directory.join(MOUNT_POINT).join("rootfs")
}

impl Pool {
    /// Activates the pool, unless an earlier process has left it active; creates it the first time.
    pub(super) fn open(root: &Path) -> Result<Self> {
        dmsetup(&["version"]).map_err(|error| {
            let text = format!("storage driver devicemapper needs a kernel with thin pools (dm-thin-pool), and dmsetup: {error}");
            StorageError::new(ErrorKind::Unsupported, text)
        })?;
        let mut owned = BTreeSet::from([BASE]);
        for folder in ["layers", "containers", "staging"].map(|name| root.join(name)) {
            make_private_dir(&folder)?;
            for directory in children(&folder)? {
                owned.extend(device_of(&directory)?);
            }
        }
        let (data, metadata) = (root.join("data"), root.join("metadata"));
        sparse_file(&metadata, METADATA_BYTES)?;
        let file = sparse_file(&data, DATA_BYTES)?;
        let name = format!("creel-{}-{}", file.dev(), file.ino());
        if dmsetup(&["resume", &name]).is_err() {
            // A process may have been killed before it had loaded the table.
            let _ = dmsetup(&["remove", &name]);
            let (metadata, data) = (LoopDevice::attach(&metadata)?, LoopDevice::attach(&data)?);
            let (sectors, block) = (file.len() / SECTOR, BLOCK_BYTES / SECTOR);
            let table = format!(
                "0 {sectors} thin-pool {} {} {block} 0 1 error_if_no_space",
                metadata.0, data.0
            );
            dmsetup(&["create", &name, "--table", &table])?;
        }
        let pool = Self {
            name,
            root: root.to_owned(),
            owned: Mutex::new(owned),
        };
        pool.ensure_base()?;
        Ok(pool)
    }

    fn ensure_base(&self) -> Result<()> {
        let base = self.root.join("base");
        if device_of(&base)?.is_some() {
            return Ok(());
        }
        let content = base.join("content");
        make_private_dir(&content.join("rootfs"))?;
        set_root_like(&content.join("rootfs"), None)?;
        self.create(BASE, &format!("create_thin {BASE}"))?;
        self.with_active(BASE, |node| {
            let options = [
                "-qF",
                "-m0",
                "-Enodiscard,lazy_itable_init=1,lazy_journal_init=1",
                "-d",
            ]
            .map(Path::new);
            run(
                "mkfs.ext4",
                &[&options[..], &[&content, Path::new(node)]].concat(),
            )
        })?;
        set_device(&base, BASE)
    }

    pub(super) fn status(&self) -> Vec<(String, String)> {
        let file = |name| self.root.join(name).display().to_string();
        vec![
            ("Pool Name".into(), self.name.clone()),
            ("Base Device Size".into(), format!("{}GiB", DEVICE_BYTES >> 30)),
            ("Backing Filesystem".into(), "ext4".into()),
            ("Data loop file".into(), file("data")),
            ("Metadata loop file".into(), file("metadata")),
        ]
    }

    /// Gives `owner` a snapshot of the device of `origin`, or of the empty one.
    pub(super) fn snapshot(&self, origin: Option<&Path>, owner: &Path) -> Result<()> {
        let mut owned = self.lock();
        let origin = origin.map_or(Ok(BASE), required_device)?;
        let id = (1..)
            .find(|id| !owned.contains(id))
            .expect("fewer devices than numbers");
        set_device(owner, id)?;
        owned.insert(id);
        self.create(id, &format!("create_snap {id} {origin}"))
    }

    /// Mounts the device of `owner` in `directory`, and returns its [`files`].
    pub(super) fn mount(&self, owner: &Path, directory: &Path) -> Result<PathBuf> {
        let _locked = self.lock();
        let point = directory.join(MOUNT_POINT);
        make_private_dir(&point)?;
        self.with_active(required_device(owner)?, |node| {
            // Blocks that were never written read as zeros, so the inode tables need no initialization.
            rustix::mount::mount(
                node,
                &point,
                "ext4",
                MountFlags::empty(),
                c"noinit_itable,discard",
            )
            .map_err(|e| StorageError::path("mount", &point, e))
        })?;
        Ok(files(directory))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.owned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn message(&self, text: &str) -> Result<()> {
        dmsetup(&["message", &self.name, "0", text]).map(drop)
    }

    /// Creates a device, in place of one that has lost its owner in a power failure.
    fn create(&self, id: u32, message: &str) -> Result<()> {
        self.message(message).or_else(|_| {
            self.delete(id)?;
            self.message(message)
        })
    }

    /// Deletes a device, if it exists.
    fn delete(&self, id: u32) -> Result<()> {
        let name = format!("{}-{id}", self.name);
        let Ok(node) = self.activate(id, &name) else {
            return Ok(());
        };
        // Returns its own blocks to the file system below the pool. If that fails, the pool still reuses them.
        let _ = run("blkdiscard", &[node.as_str(), "--force"]);
        dmsetup(&["remove", "--retry", &name])?;
        self.message(&format!("delete {id}"))
    }

    /// Calls `work` with the node of a device, which stays active until nothing uses it.
    fn with_active<T>(&self, id: u32, work: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        let name = format!("{}-{id}", self.name);
        let result = work(&self.activate(id, &name)?);
        dmsetup(&["remove", "--deferred", &name])?;
        result
    }

    fn activate(&self, id: u32, name: &str) -> Result<String> {
        let table = format!("0 {} thin /dev/mapper/{} {id}", DEVICE_BYTES / SECTOR, self.name);
        let create = || dmsetup(&["create", name, "--table", &table]);
        let keep = || {
            dmsetup(&["message", name, "0", "@cancel_deferred_remove"])
                .and_then(|_| dmsetup(&["mknodes", name]))
        };
        // It may be active still, and may cease to be at any moment.
        create().or_else(|_| keep()).or_else(|_| create())?;
        Ok(format!("/dev/mapper/{name}"))
    }
}

impl Resources for Pool {
    fn free(&self, directory: &Path) -> Result<()> {
        unmount(directory)?;
        let mut owned = self.lock();
        if let Some(id) = device_of(directory)? {
            self.delete(id)?;
            // The number must not have two owners.
            fs::remove_file(id_file(directory)).map_err(|e| StorageError::path("remove", directory, e))?;
            owned.remove(&id);
        }
        Ok(())
    }
}

impl Drop for Pool {
    /// The kernel refuses this while containers run.
    fn drop(&mut self) {
        let _ = dmsetup(&["remove", &self.name]);
    }
}

pub(super) fn sync(path: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(path)?)?)
}

/// Another mount namespace may keep the file system mounted, so its data is written first: a snapshot may follow.
pub(super) fn sync_and_unmount(directory: &Path) -> Result<()> {
    let synced = sync(&files(directory));
    unmount(directory)?;
    match synced {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(StorageError::path("write", directory, e)),
        _ => Ok(()),
    }
}

fn unmount(directory: &Path) -> Result<()> {
    let point = directory.join(MOUNT_POINT);
    // Removing the mount point also detaches the copies in other mount namespaces.
    match rustix::mount::unmount(&point, UnmountFlags::DETACH) {
        Ok(()) | Err(Errno::INVAL) => {
            fs::remove_dir(&point).map_err(|e| StorageError::path("remove", &point, e))
        }
        Err(Errno::NOENT) => Ok(()),
        Err(e) => Err(StorageError::path("unmount", &point, e)),
    }
}

fn id_file(owner: &Path) -> PathBuf {
    owner.join(DEVICE).join("id")
}

fn device_of(owner: &Path) -> Result<Option<u32>> {
    match fs::read_to_string(id_file(owner)) {
        Ok(text) => Ok(text.parse().ok()),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StorageError::path("read", &id_file(owner), e)),
    }
}

fn required_device(owner: &Path) -> Result<u32> {
    device_of(owner)?.ok_or_else(|| {
        StorageError::new(
            ErrorKind::NotFound,
            format!("{} has no thin device", owner.display()),
        )
    })
}

fn set_device(owner: &Path, id: u32) -> Result<()> {
    make_private_dir(&owner.join(DEVICE))?;
    write_atomic(&id_file(owner), id.to_string().as_bytes())
}

/// Creates a file without blocks; an existing one keeps its size.
fn sparse_file(path: &Path, bytes: u64) -> Result<fs::Metadata> {
    let create = || {
        let file = File::options().append(true).create(true).mode(0o600).open(path)?;
        if file.metadata()?.len() == 0 {
            file.set_len(bytes)?;
        }
        file.metadata()
    };
    create().map_err(|e| StorageError::path("create", path, e))
}
