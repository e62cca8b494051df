//! The directories that a managed plugin shares with the host.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};

use creel_failure::OrWarn;
use rustix::mount::{MountPropagationFlags, UnmountFlags};
use serde::{Deserialize, Serialize};

use crate::error::{EngineError, Result, storage_error};
use crate::propagation::mount_points_below;
use crate::proto::Mount;

/// Where plugins create their sockets.
const SOCKETS: &str = "/run/docker/plugins";

/// The directories of one plugin on the host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PluginDirs {
    pub rootfs: PathBuf,
    /// Below the exec root: its socket, and the pipes of logs.
    pub run: PathBuf,
    /// The directory whose mounts both see. It is kept when the plugin is upgraded.
    pub propagated: PathBuf,
    /// Where the plugin has that one; empty: nowhere.
    pub propagated_mount: String,
}

impl PluginDirs {
    /// Where plugins expect the pipes of logs.
    pub const LOGGING: &str = "/run/docker/logging";

    pub fn sockets(&self) -> PathBuf {
        self.run.join("sockets")
    }

    /// The same on the host.
    pub fn logging(&self) -> PathBuf {
        self.run.join("logging")
    }

    /// The mounts of the plugin's container.
    pub fn mounts(&self) -> Vec<Mount> {
        let bind = |source: &Path, target: &str, propagation: &str| Mount {
            r#type: "bind".into(),
            source: source.to_string_lossy().into_owned(),
            target: target.into(),
            propagation: propagation.into(),
            ..Mount::default()
        };
        let mut mounts = vec![
            bind(&self.sockets(), SOCKETS, ""),
            bind(&self.logging(), Self::LOGGING, ""),
        ];
        if !self.propagated_mount.is_empty() {
            mounts.push(bind(&self.propagated, &self.propagated_mount, "rshared"));
        }
        mounts
    }

    /// Prepares the directories for a start, and removes what a process of the plugin has left in them. Blocks.
    pub fn prepare(&self) -> Result<()> {
        let failed = |e: io::Error| EngineError::io("prepare the directories of the plugin", e);
        creel_storage::remove_tree(&self.run).map_err(storage_error)?;
        for dir in [&self.sockets(), &self.logging(), &self.propagated] {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o755)
                .create(dir)
                .map_err(failed)?;
        }
        if self.propagated_mount.is_empty() {
            return Ok(());
        }
        let points = mount_points_below(&self.propagated)?;
        // File systems that the plugin served itself. It could not mount them again.
        let is_dead = |point: &&PathBuf| rustix::fs::statfs(*point).err() == Some(rustix::io::Errno::NOTCONN);
        for point in points.iter().rev().filter(is_dead) {
            rustix::mount::unmount(point, UnmountFlags::DETACH)
                .or_warn("unmount a plugin's dead file system");
        }
        if points.is_empty() {
            rustix::mount::mount_bind(&self.propagated, &self.propagated).map_err(|e| failed(e.into()))?;
        }
        let shared = MountPropagationFlags::SHARED | MountPropagationFlags::REC;
        rustix::mount::mount_change(&self.propagated, shared).map_err(|e| failed(e.into()))
    }

    /// Unmounts and removes what only a running plugin needs. Afterwards nothing is mounted in its directories. Blocks.
    pub fn clean_up(&self) -> Result<()> {
        unmount_below(&self.propagated)?;
        creel_storage::remove_tree(&self.run).map_err(storage_error)
    }

    /// The directory of the host below which the paths that the plugin names must be.
    pub fn shared(&self) -> &Path {
        if self.propagated_mount.is_empty() {
            &self.rootfs
        } else {
            &self.propagated
        }
    }

    pub fn host_path(&self, path: &Path) -> Option<PathBuf> {
        let rest = path
            .strip_prefix(Path::new("/").join(&self.propagated_mount))
            .ok()?;
        rest.components()
            .all(|part| matches!(part, Component::Normal(_)))
            .then(|| self.shared().join(rest))
    }
}

/// Unmounts everything in a directory, so that its removal cannot reach the content of volumes elsewhere.
pub fn unmount_below(dir: &Path) -> Result<()> {
    for point in mount_points_below(dir)?.iter().rev() {
        // What stays is reported below.
        let _ = rustix::mount::unmount(point, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW);
    }
    match mount_points_below(dir)?.first() {
        Some(point) => Err(EngineError::internal(format!(
            "cannot unmount {}",
            point.display()
        ))),
        None => Ok(()),
    }
}
