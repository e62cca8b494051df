//! Disk usage of images. Shared content is counted once.

use std::collections::{HashMap, HashSet};

use creel_storage::{Digest, wait_for_deletions};

use crate::error::Result;
use crate::store::ImageStore;

/// Bytes on disk: blobs, and the files of unpacked layers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub total: u64,
    /// How much removing all images without containers would free.
    pub reclaimable: u64,
    pub images: HashMap<Digest, ImageUsage>,
}

/// Disk usage of one image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImageUsage {
    pub size: u64,
    /// Bytes that are counted for another image. Content shared by images in use is counted for one of them, so that
    /// their sizes minus their shared sizes add up to the total in use.
    pub shared: u64,
}

/// A blob by its digest, or an unpacked layer by its chain id. Both may have the same digest.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Part {
    Blob(Digest),
    Layer(Digest),
}

impl ImageStore {
    /// The size of all blobs and unpacked layers in bytes.
    pub fn disk_size(&self) -> Result<u64> {
        Ok(self.parts()?.values().sum::<u64>() + self.content.partial_size()?)
    }

    /// Disk usage of the images, without what only the build cache needs. `in_use` returns whether an image has containers.
    pub fn disk_usage(&self, in_use: &dyn Fn(&Digest) -> bool) -> Result<DiskUsage> {
        let sizes = self.parts()?;
        let catalog = self.read_catalog();
        let parts_of = |id: &Digest| -> HashSet<Part> {
            let record = catalog.metadata.images.get(id);
            let blobs = record
                .into_iter()
                .flat_map(|r| r.blobs(id))
                .cloned()
                .map(Part::Blob);
            let layers = catalog.configs.get(id).map(|c| c.chain_ids()).unwrap_or_default();
            blobs.chain(layers.into_iter().map(Part::Layer)).collect()
        };
        let mut images: Vec<_> = catalog
            .listed()
            .map(|(id, _)| (id, in_use(id), parts_of(id)))
            .collect();
        let steps = catalog.metadata.images.iter().filter(|(_, r)| r.step.is_some());
        let cached: HashSet<Part> = steps.flat_map(|(id, _)| parts_of(id)).collect();
        images.sort_by_key(|(_, used, _)| !used);
        let mut users: HashMap<&Part, usize> = HashMap::new();
        for part in images.iter().flat_map(|(_, _, parts)| parts) {
            *users.entry(part).or_default() += 1;
        }
        let mut counted: HashSet<&Part> = HashSet::new();
        let only_cached = |part: &&Part| cached.contains(*part) && !users.contains_key(*part);
        let total: u64 = (sizes.iter())
            .filter(|(part, _)| !only_cached(part))
            .map(|(_, size)| size)
            .sum();
        let mut usage = DiskUsage {
            total: total + self.content.partial_size()?,
            ..DiskUsage::default()
        };
        let mut needed = 0;
        for (id, used, parts) in &images {
            let mut image = ImageUsage::default();
            for part in parts {
                let size = sizes.get(part).copied().unwrap_or(0);
                image.size += size;
                match used {
                    true if counted.insert(part) => needed += size,
                    false if users[part] == 1 => {}
                    _ => image.shared += size,
                }
            }
            usage.images.insert((*id).clone(), image);
        }
        usage.reclaimable = usage.total.saturating_sub(needed);
        Ok(usage)
    }

    fn parts(&self) -> Result<HashMap<Part, u64>> {
        // What is being deleted is not listed, but still takes space.
        wait_for_deletions();
        let blobs = self.content.list()?.into_iter();
        let blobs = blobs.filter_map(|blob| Some((self.content.size(&blob)?, Part::Blob(blob))));
        let layers = self.driver.layers().into_iter();
        let layers = layers.map(|layer| (layer.size, Part::Layer(layer.chain)));
        Ok(blobs.chain(layers).map(|(size, part)| (part, size)).collect())
    }
}
