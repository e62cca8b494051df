//! Images that containers mount: `--mount type=image`. Each has a root file system of its own in the storage driver, which
//! keeps its layers as long as the container exists.

use std::path::PathBuf;

use creel_storage::{PrepareOptions, StorageDriver};

use super::subpaths::Subpaths;
use crate::container::Container;
use crate::container::Containers;
use crate::container::record::Definition;
use crate::error::Result;
use crate::error::storage_error;
use crate::images::image_error;
use crate::proto::Mount;

const INFIX: &str = "-image-";

/// A container's mounts of images, with the ids of their root file systems.
fn roots(definition: &Definition) -> impl Iterator<Item = (String, &Mount)> {
    let images = definition.mounts.iter().filter(|mount| mount.r#type == "image");
    (images.enumerate()).map(|(index, mount)| (format!("{}{INFIX}{index}", definition.id), mount))
}

/// The id of the container that a root file system belongs to.
pub fn container_of(root: &str) -> &str {
    root.split_once(INFIX).map_or(root, |(container, _)| container)
}

/// Unmounts a container's images. Blocks.
pub fn release(storage: &dyn StorageDriver, definition: &Definition) -> Result<()> {
    roots(definition).try_for_each(|(id, _)| storage.release(&id).map_err(storage_error))
}

/// Removes the root file systems of a container's images. Blocks.
pub fn remove(storage: &dyn StorageDriver, definition: &Definition) -> Result<()> {
    roots(definition).try_for_each(|(id, _)| storage.remove(&id).map_err(storage_error))
}

impl Containers {
    /// Replaces the names of mounted images by their ids.
    pub(crate) fn resolve_mounted_images(&self, mounts: &mut [Mount]) -> Result<()> {
        for mount in mounts.iter_mut().filter(|mount| mount.r#type == "image") {
            mount.source = self.images.find(&mount.source)?.id.to_string();
        }
        Ok(())
    }

    /// Creates the root file systems that are missing: all of a new container, or after a power cut. Blocks.
    pub(crate) fn create_mounted_images(&self, definition: &Definition) -> Result<()> {
        let options = PrepareOptions {
            without_base: true,
            ..PrepareOptions::default()
        };
        for (id, mount) in roots(definition).filter(|(id, _)| !self.storage.holds(id)) {
            let image = self.images.find(&mount.source)?;
            self.images
                .store()
                .ensure_layers(&image, |_| {})
                .map_err(image_error)?;
            self.storage
                .create(&id, image.top_layer(), &options)
                .map_err(storage_error)?;
        }
        Ok(())
    }

    /// Mounts a container's images, and pins them and the subpaths of its volumes. Blocks.
    pub(crate) fn pin_sources(&self, container: &Container) -> Result<Subpaths> {
        let definition = container.definition();
        self.create_mounted_images(&definition)?;
        let dir = self.runtime_paths(container).subpaths_dir;
        let mut subpaths = Subpaths::pin(dir, &definition, &self.volumes)?;
        for (id, mount) in roots(&definition) {
            let root: PathBuf = self.storage.mount(&id).map_err(storage_error)?;
            subpaths.add(mount, &root)?;
        }
        Ok(subpaths)
    }
}
