//! Keeps the container of a `RUN` step, and what it needs, until the step ends.

use std::sync::Arc;

use creel_image::Image;

use super::Builds;
use super::mounts::Held;
use crate::container::Container;
use crate::error::Result;
use crate::proto::ContainerSpec;
use crate::spawn::spawn;

/// A step's container. It is killed and removed on drop.
pub(super) struct StepContainer {
    builds: Arc<Builds>,
    pub(super) container: Arc<Container>,
    /// What its mounts need. Released after the removal.
    held: Vec<Held>,
}

impl Drop for StepContainer {
    fn drop(&mut self) {
        let (builds, container) = (self.builds.clone(), self.container.clone());
        let held = std::mem::take(&mut self.held);
        spawn(async move {
            if let Err(error) = builds.containers.remove_one(&container, true, false).await {
                tracing::warn!(container = container.id, %error, "the container of a build step could not be removed; the next start of the engine does it");
            }
            drop(held);
            builds.steps.send_modify(|count| *count -= 1);
        });
    }
}

impl Builds {
    /// Creates the container of a step on an image's layers; `image` is none for an empty root file system. `held` is kept
    /// until the container has been removed. Blocks.
    pub(super) fn create_step_container(
        self: &Arc<Self>,
        image: Option<&Image>,
        held: Vec<Held>,
        spec: ContainerSpec,
    ) -> Result<StepContainer> {
        let (container, contents) = self.containers.define_step(image, spec)?;
        self.steps.send_modify(|count| *count += 1);
        let step = StepContainer {
            builds: self.clone(),
            container: container.clone(),
            held,
        };
        self.containers.create_step(&container, image, &contents)?;
        Ok(step)
    }
}
