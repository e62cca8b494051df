//! The volumes among the mounts of a container.

use std::path::{Path, PathBuf};

use super::Volumes;
use crate::error::Result;
use crate::proto::{Mount, Volume};

/// Protects volumes from removal as long as it exists.
pub struct VolumeClaim<'a> {
    volumes: &'a Volumes,
    names: Vec<String>,
}

impl Drop for VolumeClaim<'_> {
    fn drop(&mut self) {
        let mut claimed = self.volumes.claimed();
        for name in &self.names {
            if let Some(at) = claimed.iter().position(|other| other == name) {
                claimed.swap_remove(at);
            }
        }
    }
}

fn of_volumes(mounts: &[Mount]) -> Vec<&Mount> {
    mounts.iter().filter(|mount| mount.r#type == "volume").collect()
}

impl Volumes {
    /// Protects the volumes of a container from removal while it is created.
    pub fn claim(&self, mounts: &[Mount]) -> VolumeClaim<'_> {
        let names: Vec<_> = of_volumes(mounts)
            .iter()
            .map(|mount| mount.source.clone())
            .collect();
        self.claimed().extend_from_slice(&names);
        VolumeClaim { volumes: self, names }
    }

    /// Creates the volumes that do not exist, without events. Their names are added to `made`, also on failure.
    pub async fn create_missing(&self, mounts: &[Mount], made: &mut Vec<String>) -> Result<()> {
        for mount in of_volumes(mounts) {
            drop(self.changing.lock(&mount.source).await);
            if self.is_known(&mount.source) {
                // The driver of a mount is that of a new volume, but an empty local one must not stand in for a plugin's.
                if self.local.has(&mount.source) {
                    self.driver_for(&mount.source, &mount.volume_driver).await?;
                }
                continue;
            }
            let wanted = Volume {
                name: mount.source.clone(),
                driver: mount.volume_driver.clone(),
                labels: mount.volume_labels.clone(),
                options: mount.volume_options.clone(),
                ..Volume::default()
            };
            if let (volume, true) = self.ensure(wanted).await? {
                made.push(volume.name);
            }
        }
        Ok(())
    }

    /// Mounts the volumes for a container. Call [`Volumes::release`] afterwards, also after a failure.
    pub async fn acquire(&self, mounts: &[Mount], container: &str) -> Result<()> {
        for mount in of_volumes(mounts) {
            self.driver_of(&mount.source)
                .mount(&mount.source, container)
                .await?;
        }
        Ok(())
    }

    /// Releases the volumes that a container used.
    pub async fn release(&self, mounts: &[Mount], container: &str) {
        let mut drivers: Vec<_> = of_volumes(mounts)
            .iter()
            .map(|mount| self.driver_of(&mount.source))
            .collect();
        drivers.dedup_by(|a, b| a.name() == b.name());
        for driver in drivers {
            if let Err(error) = driver.unmount(container).await {
                tracing::warn!(container, %error, "a volume could not be unmounted");
            }
        }
    }

    /// Takes over the mounts of a container that an earlier engine has started.
    pub async fn keep_mounted(&self, mounts: &[Mount], container: &str) {
        // What plugins have mounted is recorded.
        let local: Vec<_> = mounts
            .iter()
            .filter(|mount| self.records.get(&mount.source).is_none())
            .cloned()
            .collect();
        if let Err(error) = self.acquire(&local, container).await {
            tracing::warn!(container, %error, "a volume of the container could not be mounted again");
        }
    }

    /// Unmounts what an earlier engine has mounted and no container has taken over.
    pub fn unmount_unused(&self) {
        if let Err(error) = self.local.sweep() {
            tracing::warn!(%error, "a volume could not be unmounted");
        }
    }

    /// The directory with the content of a volume that a container has acquired.
    pub fn path(&self, name: &str, container: &str) -> Result<PathBuf> {
        self.driver_of(name).path(name, container)
    }

    /// Fills an acquired volume, if it is empty, with the image's content. Blocks.
    pub fn fill(&self, name: &str, container: &str, source: &Path, directory: Option<&Path>) -> Result<()> {
        self.driver_of(name).fill(name, container, source, directory)
    }

    /// A mount as the gRPC API shows it: that of a volume has its name, its driver, and its path as the source.
    pub fn describe_mount(&self, mount: &Mount, container: &str) -> Mount {
        if mount.r#type != "volume" {
            return mount.clone();
        }
        let driver = self.driver_of(&mount.source);
        let mut path = driver.path(&mount.source, container).unwrap_or_default();
        if !mount.subpath.is_empty() && path.is_absolute() {
            path.push(&mount.subpath);
        }
        Mount {
            volume_name: mount.source.clone(),
            volume_driver: driver.name().to_owned(),
            source: path.to_string_lossy().into_owned(),
            ..mount.clone()
        }
    }
}
