use std::path::Path;

use crate::btrfs::Btrfs;
use crate::devicemapper::DeviceMapper;
use crate::driver::StorageDriver;
use crate::error::{ErrorKind, Result, StorageError};
use crate::overlay::Overlay;
use crate::subvolume;
use crate::vfs::Vfs;

/// The supported drivers, the default first.
pub const DRIVER_NAMES: [&str; 4] = ["overlay2", "btrfs", "vfs", "devicemapper"];

/// Docker's other drivers, with the required file system and the reason why they are not supported.
const UNSUPPORTED: [(&str, &str, &str); 4] = [
    ("overlay", "overlay", "it was replaced by overlay2"),
    ("aufs", "", "no current kernel has aufs; overlay2 has replaced it"),
    (
        "zfs",
        "zfs",
        "ZFS is not part of Linux, and Creel does not manage its data sets",
    ),
    (
        "fuse-overlayfs",
        "fuse",
        "layers are stacked by the kernel's own overlay, which root can always mount",
    ),
];

/// Opens a storage driver by its name below the data root. `None` selects the driver that the data root was used
/// with, else btrfs on a btrfs file system, else overlay2. Returns an error with advice if the driver is unknown, if
/// the kernel or the file system does not support it, or if the data root has containers of another driver.
pub fn open(name: Option<&str>, data_root: &Path) -> Result<Box<dyn StorageDriver>> {
    let keeps = |driver: &str, what: &str| {
        let kept = std::fs::read_dir(data_root.join(driver).join(what));
        kept.is_ok_and(|mut entries| entries.next().is_some())
    };
    let prior = |what: &str| DRIVER_NAMES.into_iter().find(|driver| keeps(driver, what));
    let chosen = match name {
        Some(name) => name,
        None => match prior("containers").or_else(|| prior("layers")) {
            Some(prior) => prior,
            None if subvolume::on_btrfs(data_root) => "btrfs",
            None => DRIVER_NAMES[0],
        },
    };
    if DRIVER_NAMES.contains(&chosen)
        && !keeps(chosen, "containers")
        && let Some(prior) = prior("containers")
    {
        let text = format!(
            "prior storage driver {prior}: the containers in {} keep their files with it and {chosen} would not see \
             them; use --storage-driver {prior}, or another data root",
            data_root.display()
        );
        return Err(StorageError::new(ErrorKind::Unsupported, text));
    }
    let root = data_root.join(chosen);
    match chosen {
        "overlay2" => Ok(Box::new(Overlay::open(&root)?)),
        "btrfs" => Ok(Box::new(Btrfs::open(&root)?)),
        "vfs" => Ok(Box::new(Vfs::open(&root)?)),
        "devicemapper" => Ok(Box::new(DeviceMapper::open(&root)?)),
        other => Err(unknown(other)),
    }
}

fn unknown(name: &str) -> StorageError {
    let names = DRIVER_NAMES.join(", ");
    let Some((_, filesystem, why)) = UNSUPPORTED.iter().find(|(known, ..)| *known == name) else {
        let text = format!("unknown storage driver {name:?}: use one of: {names}");
        return StorageError::new(ErrorKind::InvalidArgument, text);
    };
    let lacks = match kernel_has(filesystem) {
        true => String::new(),
        false => format!("this kernel has no {filesystem} (see /proc/filesystems), "),
    };
    let text = format!("storage driver {name} is not available: {lacks}{why}; use one of: {names}");
    StorageError::new(ErrorKind::Unsupported, text)
}

fn kernel_has(filesystem: &str) -> bool {
    let known = std::fs::read_to_string("/proc/filesystems").unwrap_or_default();
    filesystem.is_empty()
        || known
            .lines()
            .any(|line| line.split_whitespace().last() == Some(filesystem))
}
