//! Load balancing without the nodes that do not answer.

use crate::controller::Controller;
use crate::error::Result;
use crate::model::Peer;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

impl Controller {
    /// The other nodes' addresses on the ingress network.
    pub(crate) fn other_nodes(&self) -> BTreeSet<Ipv4Addr> {
        self.node_peers().map(|peer| peer.address).collect()
    }

    fn node_peers(&self) -> impl Iterator<Item = &Peer> {
        self.ingress()
            .flat_map(|n| n.record.peers.values())
            .filter(|peer| peer.node)
    }

    /// Only these nodes do not answer (by ingress address): new connections use backends on others. Open connections
    /// remain, because a node may soon answer again.
    pub(crate) fn set_silent_nodes(&mut self, nodes: &BTreeSet<Ipv4Addr>) -> Result<()> {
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
            self.update_sandboxes(&id, &network.vips(&self.silent_nodes))?;
            self.update_dns_names(&id);
            self.conntrack.flush_unreplied(self.namespaces_on(&id), lost);
        }
        Ok(())
    }
}
