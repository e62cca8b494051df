//! Creates and deletes sandboxes.

use super::{Controller, checked_id, veth_name};
use crate::kernel::netns::{self, Netns};
use crate::networks::network::{Devices, Network};
use crate::sandboxes::sandbox::{PreparedNetns, Sandbox};
use crate::types::error::{Error, Kind, Result};
use crate::types::model::{DnsConfig, Endpoint};
use creel_failure::OrWarn;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

impl Controller {
    pub(crate) fn create_sandbox(
        &mut self,
        id: &str,
        dns: DnsConfig,
        prepared: PreparedNetns,
    ) -> Result<PathBuf> {
        let path = self.records.netns_path(checked_id(id)?);
        if self.sandboxes.contains_key(id) {
            return Err(Error::new(Kind::Conflict, format!("sandbox {id} already exists")));
        }
        let sandbox = Sandbox::create(&path, id, dns, prepared)?;
        self.sandboxes.insert(id.to_string(), sandbox);
        self.save_sandbox(id).inspect_err(|_| {
            self.delete_sandboxes(&[id.to_string()], || Ok(()))
                .or_warn("delete an unfinished sandbox")
        })?;
        Ok(path)
    }

    /// Parts of these sandboxes that can be deleted first, without the lock, because the kernel takes long: links on
    /// the host without published ports, and the mount points of the namespaces.
    pub(crate) fn early_deletions(&self, ids: &[String]) -> (Vec<String>, Vec<PathBuf>) {
        let known = || ids.iter().filter_map(|id| self.sandboxes.get(id));
        let on_host = |e: &&Endpoint| {
            let network = self.networks.get(&e.network_id);
            e.published.is_empty() && !network.is_some_and(Network::is_overlay)
        };
        let endpoints = known().flat_map(|sandbox| &sandbox.record.endpoints);
        let links = endpoints.filter(on_host).map(veth_name).collect();
        let namespaces = known().map(|sandbox| self.records.netns_path(&sandbox.record.id));
        (links, namespaces.collect())
    }

    pub(crate) fn has_overlay_links(&self, ids: &[String]) -> bool {
        let known = ids.iter().filter_map(|id| self.sandboxes.get(id));
        known
            .flat_map(|sandbox| &sandbox.record.endpoints)
            .any(|e| self.networks.get(&e.network_id).is_some_and(Network::is_overlay))
    }

    /// Returns the removed sandboxes. Dropping them takes the kernel a while, so the caller does it without the lock.
    /// `await_early` returns when the early deletions are done.
    pub(crate) fn delete_sandboxes(
        &mut self,
        ids: &[String],
        await_early: impl FnOnce() -> Result<()>,
    ) -> Result<Vec<Sandbox>> {
        let mut links_by_network: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut endpoints = Vec::new();
        for sandbox in ids.iter().filter_map(|id| self.sandboxes.get(id)) {
            for endpoint in &sandbox.record.endpoints {
                endpoints.push(endpoint.clone());
                let link = veth_name(endpoint);
                links_by_network
                    .entry(endpoint.network_id.clone())
                    .or_default()
                    .push(link);
            }
        }
        for endpoint in &endpoints {
            self.close_ports(endpoint)?;
            self.return_link(endpoint);
        }
        let mut on_host = Vec::new();
        for (network, links) in links_by_network {
            match self.networks.get_mut(&network).map(|n| &mut n.devices) {
                Some(Devices::Overlay(overlay)) => overlay.links.delete_all(&links)?,
                _ => on_host.extend(links),
            }
        }
        await_early()?;
        self.links.delete_all(&on_host)?;
        self.dns.stop(ids);
        let mut removed = Vec::new();
        for id in ids {
            removed.extend(self.sandboxes.remove(id));
            netns::remove(&self.records.netns_path(checked_id(id)?))?;
            self.records.delete("sandboxes", id)?;
        }
        for network in endpoints.iter().map(|e| &e.network_id).collect::<BTreeSet<_>>() {
            self.guard_network(network)?;
            self.update_endpoint_names(network);
        }
        endpoints
            .iter()
            .for_each(|endpoint| self.flush_endpoint_connections(endpoint));
        // The next container may get the address of a blocked one.
        self.set_blocked(
            self.blocked
                .iter()
                .filter(|id| !ids.contains(id))
                .cloned()
                .collect(),
        )?;
        Ok(removed)
    }

    /// Flushes connections that are translated to a removed endpoint. On a bridge only published ports cause
    /// translation.
    pub(crate) fn flush_endpoint_connections(&self, endpoint: &Endpoint) {
        let network = self.networks.get(&endpoint.network_id);
        // The container's successor may have taken over its address on another node.
        let peer = network.and_then(|n| n.record.peers.get(&endpoint.address));
        if peer.is_some_and(|peer| Some(peer.vtep) != self.underlay) {
            return;
        }
        let namespaces = match network.is_some_and(Network::is_overlay) {
            true => self.namespaces_on(&endpoint.network_id),
            false if endpoint.published.is_empty() => return,
            false => vec![self.netns.clone()],
        };
        self.conntrack.flush(namespaces, endpoint.addresses().collect());
    }

    /// The namespaces that track connections on an overlay: the node's, the overlay's, and those of its sandboxes.
    pub(crate) fn namespaces_on(&self, network: &str) -> Vec<Netns> {
        let inside = self.sandboxes.values().filter(|s| s.endpoint(network).is_some());
        let inside = inside.map(|s| s.netns.clone());
        let overlay = self.networks.get(network).and_then(|n| match &n.devices {
            Devices::Overlay(overlay) => Some(overlay.netns.clone()),
            _ => None,
        });
        std::iter::once(self.netns.clone())
            .chain(overlay)
            .chain(inside)
            .collect()
    }

    pub(crate) fn sandbox_ids(&self) -> Vec<String> {
        self.sandboxes.keys().cloned().collect()
    }

    pub(crate) fn endpoints(&self, sandbox: &str) -> Result<Vec<Endpoint>> {
        let found = self
            .sandboxes
            .get(sandbox)
            .ok_or_else(|| Error::not_found("sandbox", sandbox))?;
        Ok(found.record.endpoints.clone())
    }

    pub(crate) fn save_sandbox(&self, id: &str) -> Result<()> {
        match self.sandboxes.get(id) {
            Some(sandbox) => self.records.save("sandboxes", id, &sandbox.record),
            None => Ok(()),
        }
    }
}
