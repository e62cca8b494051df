//! What pushes read from the store and write to it.

use creel_storage::Digest;

use crate::error::{ImageError, Result};
use crate::image::Image;
use crate::manifest::{self, Manifest};
use crate::metadata::Descriptor;
use crate::reference::Reference;
use crate::store::ImageStore;

impl Image {
    /// The manifest of the image with its layers in the form in which they were pushed.
    pub fn manifest_with(&self, layers: &[Descriptor]) -> Manifest {
        manifest::generate(&self.id, self.record.config_size, &manifest::oci_layers(layers))
    }
}

impl ImageStore {
    /// The local tags of a repository.
    pub fn tags(&self, repository: &Reference) -> Vec<Reference> {
        let catalog = self.read_catalog();
        let references = catalog.references().map(|(reference, _)| reference);
        references
            .filter(|reference| reference.digest().is_none() && reference.same_repository(repository))
            .collect()
    }

    /// Gives an image another name, which may be the digest that a registry has it under.
    pub fn name(&self, id: &Digest, reference: &Reference) -> Result<()> {
        self.change(|catalog| {
            if !catalog.metadata.images.contains_key(id) {
                return Err(ImageError::no_such_image(id.as_str()));
            }
            catalog.set_reference(reference, id);
            Ok(())
        })
    }
}
