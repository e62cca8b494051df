//! Describes networks with the containers on them, and emits their events.

use super::{Entry, Networks, visible};
use crate::error::Result;
use crate::proto::{Endpoint, Network};

/// The containers that use networks.
pub trait NetworkUsers: Send + Sync {
    /// All containers.
    fn attached(&self) -> Vec<NetworkUser>;
}

/// A container as networks see it.
pub struct NetworkUser {
    pub id: String,
    pub name: String,
    /// The name or id of its first network, if it runs.
    pub first_network: Option<String>,
    pub endpoints: Vec<Endpoint>,
}

impl Networks {
    /// All networks with their containers.
    pub fn list(&self) -> Vec<Network> {
        let users = self.users.attached();
        self.all()
            .iter()
            .map(|entry| self.describe(entry, &users))
            .collect()
    }

    /// One network with its containers.
    pub fn inspect(&self, reference: &str) -> Result<Network> {
        Ok(self.describe(&*self.find(reference)?, &self.users.attached()))
    }

    fn describe(&self, entry: &Entry, users: &[NetworkUser]) -> Network {
        let mut shown = entry.record.clone();
        for user in users {
            let endpoints = user
                .endpoints
                .iter()
                .filter(|e| e.network_id == entry.record.id)
                .map(visible);
            for endpoint in endpoints.chain(self.endpoint_without_interface(entry, user)) {
                shown.endpoints.push(endpoint);
                shown.endpoint_container_ids.push(user.id.clone());
                shown.endpoint_names.push(user.name.clone());
            }
        }
        shown
    }

    /// What stands for a running container on the network `host` or `none`.
    fn endpoint_without_interface(&self, entry: &Entry, user: &NetworkUser) -> Option<Endpoint> {
        let first = user.first_network.as_ref().filter(|_| !entry.has_interface())?;
        (self.find(first).ok()?.record.id == entry.record.id).then(|| Endpoint {
            id: user.id.clone(),
            network_id: entry.record.id.clone(),
            network_name: entry.record.name.clone(),
            ..Endpoint::default()
        })
    }

    /// Emits an event about a network.
    pub fn emit(&self, network: &Network, action: &str, more: impl IntoIterator<Item = (String, String)>) {
        let attributes = [
            ("name".to_owned(), network.name.clone()),
            ("type".to_owned(), network.driver.clone()),
        ];
        self.events
            .emit("network", action, &network.id, attributes.into_iter().chain(more));
    }
}
