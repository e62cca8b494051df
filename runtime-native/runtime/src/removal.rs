//! Removes the small directories of a container's state. Unlike `std::fs::remove_dir_all`, this never enters a mount.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::{fs, io};

/// Removes a directory that only root can write to, with its content. Follows no link, and fails at a mount.
pub fn remove_state_dir(path: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(path)?.is_dir() {
        return fs::remove_file(path);
    }
    if is_mount_point(path)? {
        return Err(io::Error::from_raw_os_error(libc::EBUSY));
    }
    for entry in fs::read_dir(path)? {
        match remove_state_dir(&entry?.path()) {
            // The shim and the engine may clean up at the same time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => other?,
        }
    }
    fs::remove_dir(path)
}

/// A bind mount has the device number of its source, so only the kernel can tell.
fn is_mount_point(path: &Path) -> io::Result<bool> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let flags = libc::AT_SYMLINK_NOFOLLOW | libc::AT_NO_AUTOMOUNT;
    // SAFETY: zeroes are a valid `statx`, and the path ends with a zero byte.
    let mut stat: libc::statx = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers outlive the call.
    match unsafe { libc::statx(libc::AT_FDCWD, path.as_ptr(), flags, 0, &mut stat) } {
        0 => Ok(stat.stx_attributes & libc::STATX_ATTR_MOUNT_ROOT as u64 != 0),
        _ => Err(io::Error::last_os_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_folder_that_is_mounted_below_keeps_its_files() {
        let base = tempfile::tempdir().unwrap();
        let (host, state) = (base.path().join("host"), base.path().join("state"));
        let target = state.join("bundle/rootfs");
        fs::create_dir_all(&target).unwrap();
        fs::create_dir(&host).unwrap();
        fs::write(host.join("file"), "kept").unwrap();
        std::os::unix::fs::symlink(&host, state.join("link")).unwrap();
        let mut mount = Command::new("mount");
        assert!(
            mount
                .arg("--bind")
                .args([&host, &target])
                .status()
                .unwrap()
                .success()
        );
        let results = [remove_state_dir(&state), remove_state_dir(&target)];
        assert!(Command::new("umount").arg(&target).status().unwrap().success());
        assert!(results.iter().all(Result::is_err));
        remove_state_dir(&state).unwrap();
        assert!(!state.exists() && host.join("file").exists());
    }
}
