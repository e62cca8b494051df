//! The lease guard: a process that kills a container when its shim dies, since only the shim enforces the container's lease.
//!
//! The kernel cannot do this: a program loses its parent-death signal when it changes its user, as databases do. The guard has a cgroup
//! of its own and no "creel" in its name, so that what kills Creel's unit or processes leaves it alive.

use std::env;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use creel_runtime::cgroup::Cgroup;

use crate::null::redirect_to_null;
use crate::protocol::SOCKET_NAME;
use crate::socket::{self, check};

// Not arguments, in which `pkill -f creel` would find the name.
const STATE_DIR: &str = "SHIM_DIR";
const CGROUP: &str = "CONTAINER_CGROUP";

/// The cgroup of the guard of the container with this cgroup.
pub(crate) fn cgroup_of(container: &str) -> Cgroup {
    Cgroup::new(&format!("{container}-guard"))
}

/// Starts the guard of a container, unless it runs. It ends with the shim, of whatever release that is.
pub fn ensure(shim_exe: &Path, state_dir: &Path, cgroup: &str) -> io::Result<()> {
    let own = cgroup_of(cgroup);
    if !own.pids().is_empty() {
        return Ok(());
    }
    let started = Command::new(shim_exe)
        .arg0("lease-guard")
        .arg("guard")
        .env_clear()
        .env(STATE_DIR, state_dir)
        .env(CGROUP, cgroup)
        .current_dir("/")
        .stdin(Stdio::null())
        .output()?;
    if started.status.success() {
        return Ok(());
    }
    own.kill_and_remove()?;
    Err(io::Error::other(String::from_utf8_lossy(&started.stderr).trim()))
}

/// The program that [`ensure`] starts. Its first process exits once the guard is in place.
pub fn run() -> io::Result<()> {
    let (Some(state_dir), Ok(cgroup)) = (env::var_os(STATE_DIR), env::var(CGROUP)) else {
        return Err(io::Error::other("only creel-engine starts this process"));
    };
    // SAFETY: a plain call with a valid string.
    unsafe { libc::prctl(libc::PR_SET_NAME, c"lease-guard".as_ptr(), 0, 0, 0) };
    // In this order: the cleanup after the shim removes the cgroup, and so must come after its creation.
    cgroup_of(&cgroup).enter_without_limits()?;
    let shim = socket::connect(state_dir.as_ref(), SOCKET_NAME)?;
    // SAFETY: this process has a single thread.
    if check(unsafe { libc::fork() })? != 0 {
        return Ok(());
    }
    // SAFETY: a plain call.
    unsafe { libc::setsid() };
    redirect_to_null(&[1, 2])?;
    // The shim closes a connection without a request only when it ends.
    let mut closed = libc::pollfd {
        fd: shim.as_raw_fd(),
        events: 0,
        revents: 0,
    };
    // SAFETY: one descriptor is polled.
    while unsafe { libc::poll(&mut closed, 1, -1) } <= 0 {}
    Cgroup::new(&cgroup).kill_and_remove()
}
