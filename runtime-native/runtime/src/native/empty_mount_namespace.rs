//! An empty mount namespace, of which containers' namespaces are copies. The host's namespace has mounts of every running
//! container, and copying and destroying them takes time.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::Path;
use std::sync::OnceLock;

use crate::sys::{self, check};

static EMPTY: OnceLock<OwnedFd> = OnceLock::new();

/// Creates the namespace for processes that this single-threaded process forks from now on and that keep `mounts_file`.
/// Without it, containers start with a copy of the host's mounts.
pub fn prepare_mounts() -> io::Result<()> {
    let proc = File::open("/proc")?;
    let flags = libc::O_RDONLY | libc::O_CLOEXEC;
    // SAFETY: the directory is open, and the path is a constant.
    let own = || sys::owned(unsafe { libc::openat(proc.as_raw_fd(), c"self/ns/mnt".as_ptr(), flags) }.into());
    let host = own()?;
    unshare()?;
    let made = empty().and_then(|()| own());
    enter(&host)?;
    let _ = EMPTY.set(made?);
    Ok(())
}

/// The descriptor that holds the namespace.
pub fn mounts_file() -> Option<RawFd> {
    EMPTY.get().map(AsRawFd::as_raw_fd)
}

/// Moves this process to a new copy of the namespace.
pub(super) fn enter_new() -> io::Result<()> {
    enter(EMPTY.get().ok_or(io::ErrorKind::NotFound)?)?;
    unshare()
}

fn enter(namespace: &OwnedFd) -> io::Result<()> {
    // SAFETY: an open descriptor.
    check(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNS) }.into()).map(drop)
}

fn unshare() -> io::Result<()> {
    // SAFETY: a plain call of a process with a single thread.
    check(unsafe { libc::unshare(libc::CLONE_NEWNS) }.into()).map(drop)
}

fn empty() -> io::Result<()> {
    sys::propagate(libc::MS_PRIVATE | libc::MS_REC, c"/")?;
    let root = sys::new_filesystem("tmpfs", Path::new("creel"), &["ro", "size=4k"], sys::ATTR_RDONLY)?;
    sys::attach_over_root(&root)?;
    sys::pivot_root(&root)
}
