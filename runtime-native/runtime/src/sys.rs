//! System calls that the C library does not wrap.

use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use creel_confine::{Confinement, OFlags};

use crate::RuntimeError;

pub(super) use libc::{
    MOUNT_ATTR__ATIME as ATTR_ATIME, MOUNT_ATTR_NOATIME as ATTR_NOATIME, MOUNT_ATTR_NODEV as ATTR_NODEV,
    MOUNT_ATTR_NODIRATIME as ATTR_NODIRATIME, MOUNT_ATTR_NOEXEC as ATTR_NOEXEC,
    MOUNT_ATTR_NOSUID as ATTR_NOSUID, MOUNT_ATTR_RDONLY as ATTR_RDONLY,
    MOUNT_ATTR_STRICTATIME as ATTR_STRICTATIME,
};

const AT_RECURSIVE: libc::c_uint = 0x8000;
const CLONE_INTO_CGROUP: u64 = 0x2_0000_0000;

#[repr(C, align(8))]
#[derive(Default)]
struct CloneArgs {
    flags: u64,
    pidfd: u64,
    child_tid: u64,
    parent_tid: u64,
    exit_signal: u64,
    stack: u64,
    stack_size: u64,
    tls: u64,
    set_tid: u64,
    set_tid_size: u64,
    cgroup: u64,
}

/// The result of a step. The error says what failed on which object.
pub(super) type Outcome<T> = Result<T, String>;

/// Adds what was being done to an error.
pub(super) fn context<T>(result: io::Result<T>, what: impl FnOnce() -> String) -> Outcome<T> {
    result.map_err(|err| format!("{}: {err}", what()))
}

pub(super) fn c_path(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

pub(super) fn check(result: libc::c_long) -> io::Result<libc::c_long> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(result)
    }
}

pub(super) fn owned(result: libc::c_long) -> io::Result<OwnedFd> {
    // SAFETY: a descriptor that the kernel has just given to this process.
    check(result).map(|fd| unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// Returns an error if the kernel does not support all of these calls.
pub fn check_kernel() -> Result<(), RuntimeError> {
    // Tries the newest of them with invalid arguments.
    // SAFETY: the kernel looks at no memory before it refuses the descriptor and the size.
    unsafe { libc::syscall(libc::SYS_mount_setattr, -1, c"".as_ptr(), 0, 0, 0) };
    if io::Error::last_os_error().raw_os_error() != Some(libc::ENOSYS) {
        return Ok(());
    }
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let text = format!(
        "Creel needs Linux 5.12 or newer, and this machine runs {}: install a newer kernel, or a newer release of the \
         distribution",
        release.trim()
    );
    Err(RuntimeError::Invalid(text))
}

/// [`creel_confine::open`] with the C library's flags and errors.
pub(crate) fn open_at(
    at: &impl AsFd,
    path: &Path,
    flags: i32,
    confinement: Confinement,
) -> io::Result<OwnedFd> {
    let flags = OFlags::from_bits_retain(flags as u32);
    Ok(creel_confine::open(at, path, flags, confinement)?)
}

/// A detached copy of the mount at a path.
pub(crate) fn clone_path(path: &Path, recursive: bool) -> io::Result<OwnedFd> {
    let path = c_path(path)?;
    clone_tree(libc::AT_FDCWD, &path, recursive, 0)
}

/// A detached copy of the mount at `fd`.
pub(super) fn clone_fd(fd: &OwnedFd, recursive: bool) -> io::Result<OwnedFd> {
    clone_tree(
        fd.as_raw_fd(),
        c"",
        recursive,
        libc::AT_EMPTY_PATH as libc::c_uint,
    )
}

fn clone_tree(at: RawFd, path: &CStr, recursive: bool, flags: libc::c_uint) -> io::Result<OwnedFd> {
    let recursion = if recursive { AT_RECURSIVE } else { 0 };
    let flags = libc::OPEN_TREE_CLONE | libc::O_CLOEXEC as libc::c_uint | recursion | flags;
    // SAFETY: the path outlives the call.
    owned(unsafe { libc::syscall(libc::SYS_open_tree, at, path.as_ptr(), flags) })
}

/// Attaches a mount at `target`.
pub(super) fn attach(mount: &OwnedFd, target: &OwnedFd) -> io::Result<()> {
    let flags = libc::MOVE_MOUNT_F_EMPTY_PATH | libc::MOVE_MOUNT_T_EMPTY_PATH;
    // SAFETY: plain descriptors and empty paths.
    check(unsafe {
        libc::syscall(
            libc::SYS_move_mount,
            mount.as_raw_fd(),
            c"".as_ptr(),
            target.as_raw_fd(),
            c"".as_ptr(),
            flags,
        )
    })
    .map(drop)
}

/// Attaches a mount on top of this process's root. Paths still refer to the old root.
pub(super) fn attach_over_root(mount: &OwnedFd) -> io::Result<()> {
    let flags = libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC;
    // SAFETY: a constant path.
    let root = owned(unsafe { libc::open(c"/".as_ptr(), flags) }.into())?;
    attach(mount, &root)
}

/// Changes the attributes and the propagation of a mount. 0 keeps the propagation.
pub(super) fn set_attributes(
    mount: &OwnedFd,
    set: u64,
    clear: u64,
    propagation: u64,
    recursive: bool,
) -> io::Result<()> {
    // The access time attributes are one field, which has to be cleared first.
    let clear = clear | if set & ATTR_ATIME != 0 { ATTR_ATIME } else { 0 };
    let attributes = libc::mount_attr {
        attr_set: set,
        attr_clr: clear,
        propagation,
        userns_fd: 0,
    };
    change(mount, &attributes, recursive)
}

/// Makes a mount idmapped: file owners are mapped to a user namespace.
pub(crate) fn set_idmap(mount: &OwnedFd, users: &OwnedFd) -> io::Result<()> {
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_IDMAP,
        attr_clr: 0,
        propagation: 0,
        userns_fd: users.as_raw_fd() as u64,
    };
    change(mount, &attributes, false)
}

fn change(mount: &OwnedFd, attributes: &libc::mount_attr, recursive: bool) -> io::Result<()> {
    let recursion = if recursive { AT_RECURSIVE } else { 0 };
    // SAFETY: the structure outlives the call, and the size is its own.
    check(unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            mount.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH as libc::c_uint | recursion,
            std::ptr::from_ref(attributes),
            size_of::<libc::mount_attr>(),
        )
    })
    .map(drop)
}

/// Creates a detached mount of a new file system with these options (`name` or `name=value`).
pub(super) fn new_filesystem(
    kind: &str,
    source: &Path,
    options: &[&str],
    attributes: u64,
) -> io::Result<OwnedFd> {
    let name = CString::new(kind)?;
    let source = c_path(source)?;
    // SAFETY: strings outlive the calls, which take plain numbers besides.
    unsafe {
        let context = owned(libc::syscall(
            libc::SYS_fsopen,
            name.as_ptr(),
            libc::FSOPEN_CLOEXEC,
        ))?;
        let fd = context.as_raw_fd();
        let configure = |command: libc::c_uint, key: *const libc::c_char, value: *const libc::c_char| {
            check(libc::syscall(libc::SYS_fsconfig, fd, command, key, value, 0)).map(drop)
        };
        configure(libc::FSCONFIG_SET_STRING, c"source".as_ptr(), source.as_ptr())?;
        for option in options {
            match option.split_once('=') {
                Some((key, value)) => {
                    let (key, value) = (CString::new(key)?, CString::new(value)?);
                    configure(libc::FSCONFIG_SET_STRING, key.as_ptr(), value.as_ptr())?;
                }
                None => configure(
                    libc::FSCONFIG_SET_FLAG,
                    CString::new(*option)?.as_ptr(),
                    std::ptr::null(),
                )?,
            }
        }
        configure(libc::FSCONFIG_CMD_CREATE, std::ptr::null(), std::ptr::null())?;
        owned(libc::syscall(
            libc::SYS_fsmount,
            fd,
            libc::FSMOUNT_CLOEXEC,
            attributes as libc::c_uint,
        ))
    }
}

/// Makes `root` the root of this process, and unmounts the old one.
pub(super) fn pivot_root(root: &OwnedFd) -> io::Result<()> {
    // SAFETY: constant paths and plain descriptors.
    unsafe {
        let old = owned(
            libc::open(c"/".as_ptr(), libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC) as libc::c_long,
        )?;
        check(libc::fchdir(root.as_raw_fd()).into())?;
        // Both at the same path, so that no directory for the old root is needed.
        check(libc::syscall(libc::SYS_pivot_root, c".".as_ptr(), c".".as_ptr()))?;
        check(libc::fchdir(old.as_raw_fd()).into())?;
        propagate(libc::MS_SLAVE | libc::MS_REC, c".")?;
        check(libc::umount2(c".".as_ptr(), libc::MNT_DETACH).into())?;
        check(libc::chdir(c"/".as_ptr()).into())?;
    }
    Ok(())
}

/// Makes `root`, which is mounted over the old root, the root of this process. No path leads below it, and the kernel
/// does not have to wait for readers of the old root, as it does for an unmount.
pub(super) fn enter_root(root: &OwnedFd) -> io::Result<()> {
    // SAFETY: constant paths and a plain descriptor.
    unsafe {
        check(libc::fchdir(root.as_raw_fd()).into())?;
        check(libc::chroot(c".".as_ptr()).into()).map(drop)
    }
}

/// Sets the propagation of the mount at a path.
pub(super) fn propagate(flags: libc::c_ulong, path: &CStr) -> io::Result<()> {
    let none = std::ptr::null();
    // SAFETY: the path outlives the call; the kernel ignores the rest.
    check(unsafe { libc::mount(none, path.as_ptr(), none, flags, none.cast()) }.into()).map(drop)
}

/// Closes all descriptors of this process from `first` on, except those in `but`.
pub fn close_others(first: u32, mut but: Vec<RawFd>) -> io::Result<()> {
    but.sort_unstable();
    let mut from = first;
    for fd in but.into_iter().map(|fd| fd as u32).chain([u32::MAX]) {
        if from < fd {
            // SAFETY: closes descriptors this process will not use again.
            check(unsafe { libc::syscall(libc::SYS_close_range, from, fd - 1, 0) })?;
        }
        from = from.max(fd.saturating_add(1));
    }
    Ok(())
}

/// The parent of a new process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CloneParent {
    /// The calling process.
    Caller,
    /// The parent of the calling process.
    ParentOfCaller,
}

/// Forks into new namespaces and, if given, into a v2 cgroup. Returns 0 in the new process.
///
/// # Safety
/// The process has a single thread.
pub(super) unsafe fn fork(parent: CloneParent, namespaces: i32, cgroup: Option<&OwnedFd>) -> io::Result<i32> {
    let (parent, exit_signal) = match parent {
        CloneParent::Caller => (0, libc::SIGCHLD as u64),
        CloneParent::ParentOfCaller => (libc::CLONE_PARENT, 0),
    };
    let mut arguments = CloneArgs {
        flags: (parent | namespaces) as u32 as u64,
        exit_signal,
        ..CloneArgs::default()
    };
    if let Some(cgroup) = cgroup {
        arguments.flags |= CLONE_INTO_CGROUP;
        arguments.cgroup = cgroup.as_raw_fd() as u64;
    }
    // SAFETY: the structure outlives the call; without a stack of its own the child has a copy of this one.
    let pid = unsafe { libc::syscall(libc::SYS_clone3, &arguments, size_of::<CloneArgs>()) };
    check(pid).map(|pid| pid as i32)
}

/// The container must not have access to the engine's keyring. Kernels without keyrings are fine.
pub(crate) fn new_keyring() {
    const KEYCTL_JOIN_SESSION_KEYRING: libc::c_long = 1;
    // SAFETY: no name asks for a keyring without one.
    unsafe { libc::syscall(libc::SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0) };
}
