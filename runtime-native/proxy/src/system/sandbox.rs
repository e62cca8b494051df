//! Gives up root, once the ports are open.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::path::Path;

/// The user and group. Neither distributions nor systemd give out this number, so no other process has it.
const ID: u32 = 65530;
const WANTED_FILES: u64 = 1 << 18;

/// Returns how many files the process may have open.
pub fn raise_file_limit() -> usize {
    let allowed = getrlimit(Resource::Nofile).maximum.unwrap_or(WANTED_FILES);
    for limit in [WANTED_FILES, allowed] {
        let limit = Rlimit {
            current: Some(limit),
            maximum: Some(limit),
        };
        if setrlimit(Resource::Nofile, limit).is_ok() {
            break;
        }
    }
    getrlimit(Resource::Nofile).current.unwrap_or(WANTED_FILES) as usize
}

/// Afterwards the process sees no file but those in `root`, so not the sockets of the engine and the API, and can gain no
/// capability. To be called before a thread is started.
pub fn enter(root: &Path) -> io::Result<()> {
    let check = |result: i32| match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    };
    std::os::unix::fs::chown(root, Some(ID), Some(ID))?;
    std::os::unix::fs::chroot(root)?;
    std::env::set_current_dir("/")?;
    // SAFETY: these calls take only numbers, and an empty list.
    unsafe {
        let mut capability: libc::c_ulong = 0;
        while libc::prctl(libc::PR_CAPBSET_DROP, capability, 0, 0, 0) == 0 {
            capability += 1;
        }
        check(libc::setgroups(0, std::ptr::null()))?;
        check(libc::setresgid(ID, ID, ID))?;
        check(libc::setresuid(ID, ID, ID))?;
        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))?;
        check(libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0))
    }
}
