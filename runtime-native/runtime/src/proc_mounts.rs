//! Rejects mounts over parts of /proc that confinement depends on (CVE-2019-16884, CVE-2019-19921, CVE-2025-52881).

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use oci_spec::runtime::Mount;

use crate::executor::ERROR_MARK;

/// Files that only contain information about the machine. LXCFS mounts over them.
const HARMLESS_FILES: [&str; 11] = [
    "/proc/cpuinfo",
    "/proc/diskstats",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/net/dev",
    "/proc/slabinfo",
    "/proc/stat",
    "/proc/swaps",
    "/proc/sys/crypto/fips_enabled",
    "/proc/sys/kernel/ns_last_pid",
    "/proc/uptime",
];

/// Whether mounting is allowed at this path, though it is below /proc.
pub(crate) fn is_allowed_over_proc(destination: &Path) -> bool {
    HARMLESS_FILES.iter().any(|known| destination == Path::new(known))
}

/// The error message, in the form that `classify_error` parses.
pub(crate) fn refusal(destination: &Path) -> String {
    let name = destination.display();
    format!("{ERROR_MARK}invalid mount: {name} cannot be mounted because it is inside /proc{ERROR_MARK}")
}

/// Whether the mount may end up at `target`, a path in the container without links.
pub(crate) fn is_allowed_at(mount: &Mount, target: &Path) -> bool {
    match target.strip_prefix("/proc") {
        Err(_) => true,
        Ok(rest) if rest.as_os_str().is_empty() => is_proc(mount),
        Ok(_) => is_allowed_over_proc(target),
    }
}

fn is_proc(mount: &Mount) -> bool {
    let source = mount.source().as_deref().unwrap_or(Path::new(""));
    mount.typ().as_deref() == Some("proc") || (mount.typ().as_deref() != Some("tmpfs") && is_procfs(source))
}

fn is_procfs(path: &Path) -> bool {
    let Ok(path) = CString::new(path.as_os_str().as_bytes()) else {
        return false;
    };
    // SAFETY: an all-zero structure is valid; it and the path outlive the call.
    unsafe {
        let mut found: libc::statfs = std::mem::zeroed();
        libc::statfs(path.as_ptr(), &mut found) == 0 && found.f_type == libc::PROC_SUPER_MAGIC
    }
}
