//! Load balancing without the nodes that do not answer.

use crate::controller::Controller;
use crate::ingress::node_probe::NodeAddresses;
use crate::types::address::Family;
use crate::types::error::Result;
use crate::types::model::Peer;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// About the time from one try of the paths to the next, which the managers ask for.
const LATELY: Duration = Duration::from_secs(4);

impl Controller {
    /// The other nodes' ingress and data-path addresses, and the MTU of the ingress network.
    pub(crate) fn paths_to_try(&self) -> (BTreeMap<Ipv4Addr, Ipv4Addr>, u32) {
        let others = self.ingress().flat_map(|n| {
            let own = n.host_ingress(Family::V4).map(|interface| interface.address);
            n.record
                .peers
                .values()
                .filter(move |peer| peer.node && Some(peer.address.into()) != own)
        });
        let mtu = self.ingress().next().map_or(0, |n| n.mtu(|| 0));
        (others.map(|peer| (peer.address, peer.vtep)).collect(), mtu)
    }

    pub(crate) fn node_addresses(&self) -> NodeAddresses {
        NodeAddresses {
            own: self.host_ingress(Family::V4).first().map(|own| own.address),
            others: self.paths_to_try().0.into_keys().collect(),
        }
    }

    /// Whether the node with this data-path address does not answer, or has not a moment ago.
    pub(crate) fn was_silent(&self, node: Ipv4Addr) -> bool {
        let until = self.silent_until.get(&node);
        self.silent_nodes.contains(&node) || until.is_some_and(|at| at.elapsed() < LATELY)
    }

    pub(super) fn node_peers(&self) -> impl Iterator<Item = &Peer> {
        self.ingress()
            .flat_map(|n| n.record.peers.values())
            .filter(|peer| peer.node)
    }

    /// Only these nodes do not answer (by ingress address): new connections use backends on others. Open connections
    /// remain, because a node may soon answer again.
    pub(crate) fn set_silent_nodes(&mut self, nodes: &BTreeSet<Ipv4Addr>) -> Result<()> {
        self.silent_until.retain(|_, at| at.elapsed() < LATELY);
        for node in &self.silent_nodes {
            self.silent_until.insert(*node, Instant::now());
        }
        let silent = self.node_peers().filter(|peer| nodes.contains(&peer.address));
        self.silent_nodes = silent.map(|peer| peer.vtep).collect();
        tracing::info!(nodes = ?self.silent_nodes, "nodes that do not answer and get no new connections");
        self.update_ingress()?;
        let overlays = self.networks.iter().filter(|(_, network)| network.is_overlay());
        let overlays: Vec<String> = overlays.map(|(id, _)| id.clone()).collect();
        for id in overlays {
            let network = &self.networks[&id];
            let peers = network.record.peers.values();
            let lost = peers.filter(|peer| self.silent_nodes.contains(&peer.vtep));
            let lost = lost
                .flat_map(|peer| network.record.spec.addresses(peer.address))
                .collect();
            self.update_vips(&id, &network.vips(&self.silent_nodes))?;
            self.update_dns_names(&id);
            self.conntrack.flush_unreplied(self.namespaces_on(&id), lost);
        }
        Ok(())
    }
}
