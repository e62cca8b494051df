//! Automatic removal of unused images, and when each image was last used.

use std::time::Duration;

use creel_storage::{Digest, wait_for_deletions};

use crate::error::{ImageError, Result};
use crate::remove::{InUse, Pruned};
use crate::store::ImageStore;
use crate::time;

/// Images that were used or tagged more recently are never removed: a container may be about to be created from them.
const GRACE: Duration = Duration::from_secs(600);

/// Which images without containers are removed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policy {
    /// Images that no container has used for longer than this.
    pub max_age: Option<Duration>,
    /// The least recently used images while the file system is fuller than this percentage.
    pub max_disk_percent: Option<u32>,
}

impl ImageStore {
    /// Records that a container uses an image now. This is written to disk with the next change of the metadata.
    pub fn note_use(&self, id: &Digest) {
        self.uses().insert(id.clone(), time::now().0);
    }

    /// Removes images and results of build steps according to a policy, least recently used first, with all their names.
    /// Images with containers are kept. Steps are not part of the result.
    pub fn collect_unused(&self, policy: Policy, in_use: InUse<'_>) -> Result<Pruned> {
        let before = self.disk_size()?;
        let now = time::now().0;
        let mut unused = Vec::new();
        let known: Vec<Digest> = self.read_catalog().metadata.images.keys().cloned().collect();
        for id in known {
            match self.last_use(&id) {
                // An image without a recorded use counts as used now.
                None => self.note_use(&id),
                Some(_) if in_use(&id).is_some() => self.note_use(&id),
                Some(last) => unused.push((Duration::from_secs(now.saturating_sub(last)), id)),
            }
        }
        unused.sort_by(|a, b| b.cmp(a));
        let mut removed = Vec::new();
        for (age, id) in unused {
            let too_old = policy.max_age.is_some_and(|max| age > max) && !self.is_kept(&id);
            let for_room = |max| age >= GRACE && self.is_fuller_than(max);
            if !too_old && !policy.max_disk_percent.is_some_and(for_room) {
                continue;
            }
            match self.is_step(&id) {
                true => drop(self.remove_steps(&[id])?),
                false => removed.extend(self.remove_unused(&id, in_use)?),
            }
        }
        if !self.uses().is_empty() {
            self.change(|_| Ok(()))?;
        }
        Ok(Pruned {
            removed,
            reclaimed: before.saturating_sub(self.disk_size()?),
        })
    }

    /// When an image was last used or tagged, in seconds since 1970.
    fn last_use(&self, id: &Digest) -> Option<u64> {
        let noted = self.uses().get(id).copied();
        let catalog = self.read_catalog();
        let record = catalog.metadata.images.get(id)?;
        noted.max(record.last_used).max(record.tagged_at)
    }

    /// Whether the data root's file system is fuller than this percentage, not counting the space reserved for root.
    fn is_fuller_than(&self, percent: u32) -> bool {
        wait_for_deletions();
        let filled = || -> std::io::Result<bool> {
            let root = self.content.directory()?;
            if self.driver.name() == "btrfs" {
                // The file system reports deleted data as free only after a delay.
                rustix::fs::syncfs(&root)?;
            }
            let found = rustix::fs::fstatvfs(&root)?;
            let taken = found.f_blocks.saturating_sub(found.f_bfree);
            let all = taken + found.f_bavail;
            Ok(taken.saturating_mul(100) > all.saturating_mul(u64::from(percent)))
        };
        filled().unwrap_or_else(|error| {
            let error = ImageError::io("measure the data root's file system", error);
            tracing::warn!(%error, "cannot check the free disk space, so no images are removed");
            false
        })
    }
}
