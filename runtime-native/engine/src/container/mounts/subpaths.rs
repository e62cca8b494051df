//! Subpaths of volumes as mount sources. Another container may replace directories of the volume by links meanwhile, so each
//! subpath is bind-mounted to a directory of the engine first, and mounted into the container from there.

use std::collections::HashMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Component, Path, PathBuf};

use creel_runtime::rootfs::open_in_root;
use rustix::mount::UnmountFlags;

use crate::container::record::Definition;
use crate::error::{EngineError, Result};
use crate::proto::Mount;
use crate::volume::Volumes;

/// The bind-mounted subpaths by the target of their mounts. They are unmounted on drop.
pub struct Subpaths {
    dir: PathBuf,
    sources: HashMap<String, PathBuf>,
}

impl Subpaths {
    /// Bind-mounts the subpath of each of a container's mounts below `dir`.
    pub fn pin(dir: PathBuf, definition: &Definition, volumes: &Volumes) -> Result<Self> {
        unpin_all(&dir);
        let mut subpaths = Self {
            dir,
            sources: HashMap::new(),
        };
        for mount in &definition.mounts {
            if mount.r#type == "volume" && !mount.subpath.is_empty() {
                subpaths.add(mount, &volumes.path(&mount.source, &definition.id)?)?;
            }
        }
        Ok(subpaths)
    }

    /// Bind-mounts the subpath of a mount whose volume or image is at `root`.
    pub fn add(&mut self, mount: &Mount, root: &Path) -> Result<()> {
        let source = self.dir.join(self.sources.len().to_string());
        bind_mount(&open(mount, root)?, &source)
            .map_err(|e| EngineError::io(format_args!("hold {}", mount.subpath), e))?;
        self.sources.insert(mount.target.clone(), source);
        Ok(())
    }

    /// The source for the mount at `target`; none if that has no subpath.
    pub fn source(&self, target: &str) -> Option<PathBuf> {
        self.sources.get(target).cloned()
    }
}

impl Drop for Subpaths {
    fn drop(&mut self) {
        unpin_all(&self.dir);
    }
}

/// Whether a subpath stays in its volume, links aside. An empty one means the whole volume.
pub fn is_local(subpath: &str) -> bool {
    let mut depth = 0;
    Path::new(subpath).components().all(|part| {
        match part {
            Component::Normal(_) => depth += 1,
            Component::ParentDir => depth -= 1,
            Component::CurDir => {}
            _ => return false,
        }
        depth >= 0
    })
}

/// Opens a mount's subpath. Links are followed inside `root`.
pub fn open(mount: &Mount, root: &Path) -> Result<File> {
    let failed = |e: std::io::Error| {
        EngineError::invalid(format!(
            "cannot access the subpath {:?} of the {} {}: {e}",
            mount.subpath, mount.r#type, mount.source
        ))
    };
    let base = File::open(root).map_err(failed)?;
    open_in_root(&base, &Path::new(".").join(&mount.subpath), libc::O_PATH).map_err(failed)
}

fn bind_mount(found: &File, place: &Path) -> std::io::Result<()> {
    if found.metadata()?.is_dir() {
        fs::create_dir_all(place)?;
    } else {
        fs::create_dir_all(place.parent().unwrap_or(Path::new("/")))?;
        File::create_new(place)?;
    }
    let source = format!("/proc/self/fd/{}", found.as_raw_fd());
    Ok(rustix::mount::mount_bind_recursive(source, place)?)
}

/// Unmounts the subpaths below `dir` that a killed engine has left, for all containers.
pub fn remove_leftovers(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        unpin_all(&entry.path());
    }
}

fn unpin_all(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let place = entry.path();
        while rustix::mount::unmount(&place, UnmountFlags::DETACH).is_ok() {}
        // Removing fails if it is still a mount point.
        let _ = fs::remove_dir(&place).or_else(|_| fs::remove_file(&place));
    }
    // Most containers do not have it.
    let _ = fs::remove_dir(dir);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subpaths_stay_in_their_volume() {
        for good in ["", "a", "a/b", "./a/../b"] {
            assert!(is_local(good), "{good}");
        }
        for bad in ["/a", "..", "a/../..", "../a"] {
            assert!(!is_local(bad), "{bad}");
        }
    }
}
