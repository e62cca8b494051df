//! Has the storage driver repair the layers that were unpacked incorrectly. This is one of creel-engine's migrations.

use std::io::{self, Read};

use creel_storage::{Digest, DigestReader};

use crate::compress;
use crate::error::Result;
use crate::image::Image;
use crate::store::ImageStore;

impl ImageStore {
    /// Repairs an image's layers. This is cheap once they have been examined.
    pub fn upgrade_layers(&self, image: &Image) -> Result<()> {
        let archives = image.config.rootfs.diff_ids.iter().zip(&image.record.layers);
        for (chain, (diff_id, blob)) in image.layers.iter().zip(archives) {
            self.driver.upgrade_layer(chain, &|| {
                let plain = self.content.reader(&blob.digest).and_then(compress::plain);
                let verified = DigestReader::new(plain.map_err(io::Error::other)?, Some(diff_id.clone()));
                Ok(Box::new(verified) as Box<dyn Read>)
            })?;
        }
        Ok(())
    }

    /// A failure, such as a full disk, must not stop a service that ran before. Its containers are reported instead.
    pub(crate) fn try_upgrade_layers(&self, image: &Image) {
        if let Err(error) = self.upgrade_layers(image) {
            tracing::warn!(image = %image.id, %error, "cannot check or repair an image's layers; its next use tries again");
        }
    }

    /// Repairs the layers of all images.
    pub fn upgrade_all_layers(&self) {
        let ids: Vec<Digest> = self.read_catalog().listed().map(|(id, _)| id.clone()).collect();
        for id in ids {
            let mut lease = self.lease();
            // It may have been removed meanwhile.
            if let Ok(image) = self.hold(&id, &mut lease) {
                self.try_upgrade_layers(&image);
            }
        }
    }
}
