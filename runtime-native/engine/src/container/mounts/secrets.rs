//! Secrets and configs: files in a tmpfs of the container, never on disk.

use std::fs;
use std::os::unix::fs::{OpenOptionsExt, chown};
use std::path::{Path, PathBuf};

use creel_runtime::spec::MountInput;
use rustix::mount::{MountFlags, UnmountFlags};

use crate::error::{EngineError, Result};
use crate::proto::File;

/// Default size of a container's /dev/shm, in bytes.
pub const SHM_SIZE: i64 = 64 << 20;

/// Writes the files into a new tmpfs at `dir`. It stays until the container exits, also when the engine restarts.
pub fn write(dir: &Path, files: &[File], contents: &[Vec<u8>]) -> Result<()> {
    let failed = |e: std::io::Error| EngineError::io(format_args!("put files into {}", dir.display()), e);
    fs::create_dir_all(dir).map_err(failed)?;
    // SAFETY: a plain call.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let options = format!(
        "mode=0700,size={},nr_inodes={}",
        size_for(contents, page),
        files.len() + 16
    );
    let options = std::ffi::CString::new(options).expect("no zero byte");
    // not noexec: a config with mode 0555 may be a script, as with Docker
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    rustix::mount::mount("tmpfs", dir, "tmpfs", flags, Some(options.as_c_str()))
        .map_err(|e| failed(e.into()))?;
    for (index, (file, content)) in files.iter().zip(contents).enumerate() {
        if !file.target.starts_with('/') {
            let text = format!(
                "invalid target {:?} of a file: it needs to be an absolute path",
                file.target
            );
            return Err(EngineError::invalid(text));
        }
        let path = dir.join(index.to_string());
        let mode = if file.mode == 0 { 0o444 } else { file.mode & 0o7777 };
        let mut open = fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .map_err(failed)?;
        std::io::Write::write_all(&mut open, content).map_err(failed)?;
        chown(&path, Some(file.uid), Some(file.gid)).map_err(failed)?;
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(mode)).map_err(failed)?;
    }
    Ok(())
}

/// The size of a tmpfs for these files. Each takes whole pages, which have up to 64 KiB on arm64.
fn size_for(contents: &[Vec<u8>], page: usize) -> usize {
    let files: usize = contents.iter().map(|c| c.len().next_multiple_of(page)).sum();
    // A size of 0 would mean no limit.
    files + (64 << 10)
}

/// Mounts the /dev/shm of containers that share an IPC namespace; `size` in bytes, 0 for the default.
pub fn mount_shm(dir: &Path, size: i64) -> Result<()> {
    let failed = |e: std::io::Error| EngineError::io(format_args!("mount {}", dir.display()), e);
    unmount(dir);
    fs::create_dir_all(dir).map_err(failed)?;
    let size = if size > 0 { size } else { SHM_SIZE };
    let options = std::ffi::CString::new(format!("mode=1777,size={size}")).expect("no zero byte");
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    rustix::mount::mount("shm", dir, "tmpfs", flags, Some(options.as_c_str())).map_err(|e| failed(e.into()))
}

/// The mounts that put the files at their targets.
pub fn mount_inputs(dir: &Path, files: &[File]) -> Result<Vec<MountInput>> {
    let to_mount = |(index, file): (usize, &File)| -> Result<MountInput> {
        let source: PathBuf = dir.join(index.to_string());
        if !source.exists() {
            let text = format!(
                "the content of {} is no longer available: it was only kept in memory until the container exited; a new task of its service receives it again",
                file.target
            );
            return Err(EngineError::conflict(text));
        }
        Ok(MountInput {
            destination: (&file.target).into(),
            kind: "bind".into(),
            source,
            options: ["bind", "rprivate", "ro", "nosuid", "nodev"]
                .map(str::to_owned)
                .to_vec(),
            idmapped: true,
        })
    };
    files.iter().enumerate().map(to_mount).collect()
}

/// Unmounts the tmpfs. It is no error if there is none.
pub fn unmount(dir: &Path) {
    while rustix::mount::unmount(dir, UnmountFlags::DETACH).is_ok() {}
}

/// Unmounts the directory and removes it.
pub fn unmount_and_remove(dir: &Path) {
    unmount(dir);
    // Most containers do not have it.
    let _ = fs::remove_dir(dir);
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_file_gets_whole_pages_of_any_size() {
        for page in [4 << 10, 16 << 10, 64 << 10] {
            assert!(super::size_for(&vec![vec![0; 10]; 40], page) >= 40 * page);
        }
    }
}
