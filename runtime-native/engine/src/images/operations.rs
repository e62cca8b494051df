//! Operations on images, with their events. All of them block.

use std::time::Duration;

use creel_image::{DiskUsage, ImageFilter, ImageUse, Policy, Reference, RemoveOptions, Removed};
use creel_storage::Digest;

use super::{describe, image_error};
use crate::error::Result;
use crate::images::Images;
use crate::proto;

impl Images {
    /// The images that match the filters, newest first.
    pub fn list(&self, request: &proto::ListImagesRequest) -> Result<proto::ListImagesReply> {
        let filter = filter_of(request.filter.clone());
        let users = self.users.counts();
        let usage = match request.sizes {
            true => {
                let used = |id: &Digest| users.contains_key(id.as_str());
                self.store.disk_usage(&used).map_err(image_error)?
            }
            false => DiskUsage::default(),
        };
        let listed = self.store.list(&filter, request.all).map_err(image_error)?;
        let to_message = |summary: creel_image::ImageSummary| {
            let id = summary.id.to_string();
            // The image was removed meanwhile.
            let detail = self.store.inspect(&id).ok()?;
            let mut image = describe(&detail, users.get(&id).copied().unwrap_or(0));
            // A reference filter also selects the names to show.
            image.repo_tags = summary.repo_tags;
            image.repo_digests = summary.repo_digests;
            let taken = usage.images.get(&summary.id).copied().unwrap_or_default();
            image.disk_size = taken.size as i64;
            image.shared_size = taken.shared as i64;
            Some(image)
        };
        Ok(proto::ListImagesReply {
            images: listed.into_iter().filter_map(to_message).collect(),
            disk_size: usage.total as i64,
            reclaimable_size: usage.reclaimable as i64,
        })
    }

    /// All details of one image.
    pub fn inspect(&self, reference: &str) -> Result<proto::Image> {
        let detail = self.store.inspect(reference).map_err(image_error)?;
        let id = detail.image.id.to_string();
        let users = self.users.counts().get(&id).copied().unwrap_or(0);
        let mut image = describe(&detail, users);
        let lines = self.store.history(&id).map_err(image_error)?;
        for (step, line) in image.history.iter_mut().rev().zip(lines) {
            step.size = line.size as i64;
        }
        image.config_json = serde_json::to_vec(&*detail.image.config).unwrap_or_default();
        if let Some(top) = detail.image.top_layer() {
            image.graph_driver_data = self.storage.layer_graph_driver_data(top).into_iter().collect();
        }
        Ok(image)
    }

    /// Tags an image.
    pub fn tag(&self, source: &str, target: &str) -> Result<String> {
        self.store.tag(source, target).map_err(image_error)?;
        let id = self.find(source)?.id.to_string();
        self.emit_tag(&id, target)?;
        Ok(id)
    }

    /// Reports that an image has got a name.
    pub(crate) fn emit_tag(&self, id: &str, name: &str) -> Result<()> {
        let name = Reference::parse(name).map_err(image_error)?.with_default_tag();
        self.emit("tag", id, &name.familiar());
        Ok(())
    }

    /// Removes a name of an image, and the image with its last name.
    pub fn remove(&self, request: &proto::RemoveImageRequest) -> Result<proto::RemoveImageReply> {
        let options = RemoveOptions {
            force: request.force,
            prune_parents: !request.no_prune,
        };
        let id = self.find(&request.r#ref)?.id.to_string();
        let steps = self
            .store
            .remove(&request.r#ref, options, &|id| self.image_use(id))
            .map_err(image_error)?;
        Ok(self.removed(&id, steps))
    }

    /// Removes unused images.
    pub fn prune(&self, request: &proto::PruneImagesRequest) -> Result<proto::RemoveImageReply> {
        let filter = filter_of(request.filter.clone());
        let pruned = self
            .store
            .prune(&filter, request.all, &self.use_with(&request.keep))
            .map_err(image_error)?;
        let mut reply = self.removed("", pruned.removed);
        reply.freed_bytes = pruned.reclaimed as i64;
        self.events.emit(
            "image",
            "prune",
            "",
            [("reclaimed".to_owned(), reply.freed_bytes.to_string())],
        );
        Ok(reply)
    }

    /// Removes unused images, and what only the build cache needs, according to a policy.
    pub fn collect(&self, request: &proto::CollectImagesRequest) -> Result<proto::RemoveImageReply> {
        let policy = Policy {
            max_age: u64::try_from(request.max_age_seconds)
                .ok()
                .filter(|seconds| *seconds > 0)
                .map(Duration::from_secs),
            max_disk_percent: Some(request.max_disk_percent).filter(|percent| *percent > 0),
        };
        let collected = self
            .store
            .collect_unused(policy, &self.use_with(&request.keep))
            .map_err(image_error)?;
        let mut reply = self.removed("", collected.removed);
        reply.freed_bytes = collected.reclaimed as i64;
        Ok(reply)
    }

    /// Verifies the named images, or all; see [`creel_image::ImageStore::verify`].
    pub fn verify(&self, names: &[String], repair: bool) -> Result<proto::VerifyImagesReply> {
        let verified = self.store.verify(names, repair).map_err(image_error)?;
        let fault = |fault: creel_image::Fault| proto::ImageFault {
            image: fault.image,
            digest: fault.digest.to_string(),
            text: fault.text,
        };
        Ok(proto::VerifyImagesReply {
            images: verified.images,
            bytes: verified.bytes,
            faults: verified.faults.into_iter().map(fault).collect(),
        })
    }

    fn removed(&self, id: &str, steps: Vec<Removed>) -> proto::RemoveImageReply {
        let mut reply = proto::RemoveImageReply::default();
        for step in steps {
            match step {
                Removed::Untagged(name) => {
                    self.emit("untag", if id.is_empty() { &name } else { id }, &name);
                    reply.untagged.push(name);
                }
                Removed::Deleted(digest) => {
                    let digest = digest.to_string();
                    if id.is_empty() || digest == id {
                        self.emit("delete", &digest, &digest);
                    }
                    reply.deleted.push(digest);
                }
            }
        }
        reply
    }

    fn image_use(&self, id: &Digest) -> Option<ImageUse> {
        if let Some(container) = self.claimed(id) {
            return Some(ImageUse {
                container,
                running: true,
            });
        }
        self.users.user(id.as_str())
    }

    /// As [`Self::image_use`]; the images with these names count as used by a stopped container.
    fn use_with(&self, keep: &[String]) -> impl Fn(&Digest) -> Option<ImageUse> {
        // A name without an image keeps nothing.
        let found = keep.iter().filter_map(|name| self.find(name).ok());
        let kept: Vec<Digest> = found.map(|image| image.id.clone()).collect();
        move |id: &Digest| {
            self.image_use(id).or_else(|| {
                kept.contains(id).then(|| ImageUse {
                    container: String::new(),
                    running: false,
                })
            })
        }
    }

    /// Emits an event about an image, with its labels unless it is gone.
    pub(crate) fn emit(&self, action: &str, id: &str, name: &str) {
        let labels = self.find(id).map(|image| image.config.config.labels.clone());
        let attributes = labels.into_iter().flatten();
        let name = ("name".to_owned(), name.to_owned());
        self.events.emit("image", action, id, attributes.chain([name]));
    }
}

fn filter_of(filter: Option<proto::ImageFilter>) -> ImageFilter {
    let filter = filter.unwrap_or_default();
    ImageFilter {
        references: filter.references,
        dangling: filter.dangling,
        labels: filter.labels,
        without_labels: filter.without_labels,
        before: filter.before,
        since: filter.since,
        until: filter.until_seconds,
    }
}
