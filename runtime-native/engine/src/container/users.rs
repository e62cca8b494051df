//! Tells the other parts of the engine which containers use an image, a volume or a network.

use std::collections::HashMap;

use creel_image::ImageUse;

use super::ContainerIndex;
use crate::images::ImageUsers;
use crate::network::{NetworkUser, NetworkUsers};
use crate::proto::Mount;
use crate::volume::VolumeUsers;

impl ImageUsers for ContainerIndex {
    fn counts(&self) -> HashMap<String, i64> {
        let mut counts = HashMap::new();
        for container in self.all() {
            *counts.entry(container.definition().image_id.clone()).or_default() += 1;
        }
        counts
    }

    fn user(&self, image: &str) -> Option<ImageUse> {
        let users = self
            .all()
            .into_iter()
            .filter(|c| c.definition().uses_image(image));
        let first = users.min_by_key(|c| !c.status().has_process())?;
        Some(ImageUse {
            container: first.id.clone(),
            running: first.status().has_process(),
        })
    }
}

impl VolumeUsers for ContainerIndex {
    fn users(&self, volume: &str) -> Vec<String> {
        let is_this = |mount: &Mount| mount.r#type == "volume" && mount.source == volume;
        let users = self
            .all()
            .into_iter()
            .filter(|c| c.definition().mounts.iter().any(is_this));
        users.map(|c| c.id.clone()).collect()
    }
}

impl NetworkUsers for ContainerIndex {
    fn attached(&self) -> Vec<NetworkUser> {
        let user = |container: std::sync::Arc<super::Container>| {
            let state = container.state();
            let first = state
                .networks
                .into_iter()
                .next()
                .filter(|_| state.status.has_process());
            NetworkUser {
                id: container.id.clone(),
                name: container.name(),
                first_network: first.map(|attachment| attachment.network),
                endpoints: state
                    .endpoints
                    .into_iter()
                    .chain(state.gateway_endpoint)
                    .collect(),
            }
        };
        self.all().into_iter().map(user).collect()
    }
}
