//! The steps of a repair; [`crate::migrations::long_paths`] describes the states.

use std::path::Path;
use std::sync::PoisonError;

use super::{Backend, Store};
use crate::digest::Digest;
use crate::driver::{ContainerInfo, LayerInfo, OpenArchive};
use crate::error::{Result, StorageError};
use crate::layout::Staged;
use crate::migrations::long_paths::{Mark, has_file_at, is_sound, suspects};

impl<B: Backend> Store<B> {
    /// The directory for a new layer, which needs no check unless its parent does.
    pub(super) fn stage_layer(&self, parent: Option<&Digest>) -> Result<Staged> {
        let staged = self.layout.stage()?;
        if parent.is_none_or(|parent| is_sound(&self.layout.layer_dir(parent))) {
            Mark::Intact.set(staged.path())?;
        }
        Ok(staged)
    }

    pub(super) fn repair(&self, chain: &Digest, archive: &OpenArchive<'_>) -> Result<()> {
        let directory = self.layout.layer_dir(chain);
        let Some(mut layer) = self.layout.layer(chain).filter(|_| !is_sound(&directory)) else {
            return Ok(());
        };
        let open = || archive().map_err(|e| StorageError::io(format_args!("read layer {chain}"), e));
        let parent = layer.parent.as_ref();
        let is_inherited = parent.is_some_and(|parent| Mark::Repaired.is_on(&self.layout.layer_dir(parent)));
        if !is_inherited && !Mark::Damaged.is_on(&directory) {
            let (files, _mount) = self.backend.view_layer(&self.layout, chain)?;
            let suspects = suspects(&files)?;
            if suspects.is_empty() || !has_file_at(open()?, &suspects)? {
                return Mark::Intact.set(&directory);
            }
        }
        Mark::Damaged.set(&directory)?;
        let staged = self.layout.stage()?;
        layer.size = self
            .backend
            .unpack(&self.layout, staged.path(), parent, &mut open()?)?;
        Mark::Repaired.set(staged.path())?;
        self.layout.seal(&staged, &layer)?;
        self.replace(staged, layer)?;
        tracing::warn!(%chain, "an earlier release unpacked a layer incorrectly; it has been unpacked again");
        Ok(())
    }

    fn replace(&self, staged: Staged, layer: LayerInfo) -> Result<()> {
        let exclusive = self.replacing.write().unwrap_or_else(PoisonError::into_inner);
        let mut is_used = false;
        for container in self.layout.containers() {
            let directory = self.layout.container_dir(&container.id);
            if self.layers_of(&container).contains(&layer.chain) && self.has_image_files(&directory) {
                Mark::Damaged.set(&directory)?;
                is_used = true;
            }
        }
        let old = self
            .layout
            .replace_layer(staged, layer, is_used && B::MOUNTS_LAYERS);
        drop(exclusive);
        old.map(drop)
    }

    /// Empty if a layer is missing; such a container cannot be mounted.
    fn layers_of(&self, container: &ContainerInfo) -> Vec<Digest> {
        self.layout.stack(container.top.as_ref()).unwrap_or_default()
    }

    /// Whether a container has a copy or a mount of its layers, which their replacement does not change.
    pub(super) fn has_image_files(&self, directory: &Path) -> bool {
        !B::MOUNTS_LAYERS || self.backend.mounted(directory).is_some()
    }

    fn has_replaced_files(&self, container: &ContainerInfo) -> bool {
        let directory = self.layout.container_dir(&container.id);
        Mark::Damaged.is_on(&directory) && self.has_image_files(&directory)
    }

    pub(super) fn damaged(&self) -> Vec<String> {
        let mut layers = self.layout.layers();
        layers.retain(|layer| Mark::Damaged.is_on(&self.layout.layer_dir(&layer.chain)));
        let mut containers = self.layout.containers();
        containers.retain(|container| {
            self.has_replaced_files(container)
                || layers
                    .iter()
                    .any(|layer| self.layers_of(container).contains(&layer.chain))
        });
        containers.into_iter().map(|container| container.id).collect()
    }

    /// Deletes the replaced layers once no mount reads them.
    pub(super) fn collect_replaced(&self) {
        if !self.layout.has_replaced() {
            return;
        }
        let shared = self.keep_layers();
        if self
            .layout
            .containers()
            .iter()
            .any(|container| self.has_replaced_files(container))
        {
            return;
        }
        let discarded = self.layout.discard_replaced();
        drop(shared);
        if let Err(error) = discarded {
            tracing::warn!(%error, "cannot delete replaced layers; the next unmount tries again");
        }
    }
}
