//! The metadata that a directory gets before and after its entries.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{AtFlags, CWD, Timespec, XattrFlags};

use super::root::{times, timespec, xattr_result};
use crate::copy;
use crate::tarstream::TarEntry;
use crate::tree::entry_path;
use crate::whiteout::tree_path;

const DEFAULT_ACL: &str = "system.posix_acl_default";

/// What is set at the end of the archive: new entries would change the time, and inherit the default ACL.
pub(super) struct Deferred {
    time: Timespec,
    default_acl: Option<Vec<u8>>,
}

impl Deferred {
    pub(super) fn take_from(entry: &mut TarEntry) -> Self {
        let found = entry
            .xattrs
            .iter()
            .position(|(key, _)| key == DEFAULT_ACL.as_bytes());
        Self {
            time: timespec(entry.mtime),
            default_acl: found.map(|index| entry.xattrs.remove(index).1),
        }
    }

    pub(super) fn heap_size(&self) -> usize {
        self.default_acl.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn apply(&self, directory: &OwnedFd) -> rustix::io::Result<()> {
        let path = tree_path(directory);
        if let Some(acl) = &self.default_acl {
            xattr_result(rustix::fs::setxattr(&path, DEFAULT_ACL, acl, XattrFlags::empty()))?;
        }
        rustix::fs::utimensat(CWD, path, &times(self.time), AtFlags::empty())
    }
}

/// Removes the attributes that a directory has from the layers below, since its entry replaces them. The host's labels stay.
pub(super) fn clear_xattrs(parent: &OwnedFd, name: &OsStr) -> rustix::io::Result<()> {
    let path = entry_path(parent, name);
    for (key, _) in copy::xattrs(&path, false)? {
        // NFS lists its ACL for every file, and refuses to remove it.
        let kept: [&[u8]; 3] = [b"security.", b"btrfs.", b"system.nfs4_"];
        if !kept.iter().any(|prefix| key.starts_with(prefix)) {
            xattr_result(rustix::fs::lremovexattr(&path, OsStr::from_bytes(&key)))?;
        }
    }
    Ok(())
}
