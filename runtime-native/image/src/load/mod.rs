//! `docker load`: reads archives of `docker save` and OCI image layouts, or both in one, compressed or not.

mod archive;
mod docker;
mod legacy;
mod oci;
mod platform;

use std::collections::BTreeMap;
use std::io::Read;
use std::mem::take;

use creel_storage::Digest;

use crate::add::{Loaded, NewImage};
use crate::compress;
use crate::error::{ImageError, Result};
use crate::lease::Lease;
use crate::progress::Progress;
use crate::reference::Reference;
use crate::store::ImageStore;
use archive::Archive;
pub use platform::{host_amd64_level, host_architecture};

impl ImageStore {
    /// Loads all images of an archive, or none: after an error everything it added is deleted.
    pub fn load(&self, reader: impl Read, mut progress: impl FnMut(Progress)) -> Result<Vec<Loaded>> {
        let mut lease = self.lease();
        let pending = self.read_images(reader, &mut lease, &mut progress)?;
        self.add(pending, &mut lease, progress)
    }

    /// Like [`Self::load`], but changes no name. The result has the names that the archive asks for.
    pub fn load_unnamed(&self, reader: impl Read) -> Result<Vec<Loaded>> {
        let mut lease = self.lease();
        let mut pending = self.read_images(reader, &mut lease, &mut |_| {})?;
        let names: Vec<_> = pending
            .iter_mut()
            .map(|image| take(&mut image.references))
            .collect();
        let mut loaded = self.add(pending, &mut lease, |_| {})?;
        for (image, names) in loaded.iter_mut().zip(names) {
            image.references = names.iter().map(Reference::familiar).collect();
            image.references.sort();
            image.references.dedup();
        }
        Ok(loaded)
    }

    fn read_images(
        &self,
        reader: impl Read,
        lease: &mut Lease<'_>,
        progress: &mut impl FnMut(Progress),
    ) -> Result<Vec<NewImage>> {
        let plain = compress::plain(reader)?;
        let archive = Archive::read(self, plain, lease, progress)?;
        let mut pending = oci::images(self, &archive)?;
        for image in docker::images(self, &archive, lease)? {
            match pending.iter_mut().find(|p| p.config == image.config) {
                Some(known) => {
                    known.references.extend(image.references);
                    known.parent = image.parent;
                }
                None => pending.push(image),
            }
        }
        if pending.is_empty() {
            return Err(ImageError::archive("the archive contains no image"));
        }
        Ok(pending)
    }
}

/// The files of an archive that were stored as blobs, by name.
type Files = BTreeMap<String, (Digest, u64)>;
