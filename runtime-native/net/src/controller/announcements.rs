//! What this node [announces](crate::types::announcement) to lost nodes, and what it learns while it is lost itself.

use crate::controller::Controller;
use crate::networks::network::{Network, NetworkRecord};
use crate::networks::spec::Spec;
use crate::types::address::Mac;
use crate::types::announcement::{Announcement, Body, Header, Sealed};
use crate::types::error::Result;
use crate::types::model::Peer;
use crate::types::update::Update;
use std::net::Ipv4Addr;

/// Keeps a packet below 1,200 bytes.
const ADDRESSES_PER_PACKET: usize = 16;

impl Controller {
    /// This node's containers, for each lost node that shares a network with them.
    pub(crate) fn announcements(&self) -> Vec<Announcement> {
        let mut all = Vec::new();
        for (id, network) in &self.networks {
            let record = &network.record;
            let (Some(vni), Some(keys), Some(sender)) =
                (vni_of(network), &record.announcement_keys, self.underlay)
            else {
                continue;
            };
            for (vtep, ticket) in &keys.tickets {
                let is_there = |peer: &&Peer| peer.vtep == *vtep;
                let (Some(node), Some(peer)) = (
                    self.node_peers().find(is_there),
                    record.peers.values().find(is_there),
                ) else {
                    continue;
                };
                for addresses in self.own_addresses(id).chunks(ADDRESSES_PER_PACKET) {
                    all.push(Announcement {
                        receiver: node.address,
                        ticket: *ticket,
                        header: Header {
                            vni,
                            index: keys.index,
                            sender,
                        },
                        body: Body {
                            addresses: addresses.to_vec(),
                            key: peer.key.map(|_| self.tunnel.own_key()),
                            preshared_key: peer.preshared_key,
                        },
                    });
                }
            }
        }
        all
    }

    /// Adds the peers of a valid announcement. The leader's next full table replaces them.
    pub(crate) fn learn(&mut self, sealed: &Sealed) -> Result<()> {
        let mut networks = self.networks.iter();
        let Some((id, network)) = networks.find(|(_, n)| vni_of(n) == Some(sealed.header.vni)) else {
            return Ok(());
        };
        let (id, record) = (id.clone(), &network.record);
        let Some(mut peers) = record
            .announcement_keys
            .as_ref()
            .and_then(|keys| sealed.open(keys))
        else {
            return Ok(());
        };
        let own = self.own_addresses(&id);
        peers.retain(|peer| {
            let is_own = own
                .iter()
                .any(|(address, mac)| *address == peer.address || *mac == peer.mac);
            !is_own && record.peers.get(&peer.address) != Some(peer)
        });
        if peers.is_empty() {
            return Ok(());
        }
        let update = update_for(record, peers);
        // An address that was reused answers no flow any more, so these need not move at once.
        self.apply(&id, update).map(drop)
    }

    fn own_addresses(&self, network: &str) -> Vec<(Ipv4Addr, Mac)> {
        let endpoints = self.sandboxes.values().filter_map(|s| s.endpoint(network));
        endpoints.map(|e| (e.address, e.mac())).collect()
    }
}

/// Tasks open no connections on the ingress network, so it needs no announcements.
fn vni_of(network: &Network) -> Option<u32> {
    match &network.record.spec {
        Spec::Overlay(spec) if !spec.ingress => Some(spec.vni),
        _ => None,
    }
}

/// An address that appears on another node has been reused, so it is no longer the backend or virtual address that it was.
fn update_for(record: &NetworkRecord, peers: Vec<Peer>) -> Update {
    let has_moved = |peer: &&Peer| {
        record
            .peers
            .get(&peer.address)
            .is_none_or(|old| old.vtep != peer.vtep)
    };
    let reused: Vec<Ipv4Addr> = peers.iter().filter(has_moved).map(|peer| peer.address).collect();
    let mut update = Update {
        set_peers: peers,
        ..Update::default()
    };
    for balancer in record.balancers.values() {
        if balancer.vip.is_some_and(|vip| reused.contains(&vip)) {
            update.remove.push(balancer.id.clone());
        } else if reused.iter().any(|address| balancer.has_backend(*address)) {
            let mut rest = balancer.clone();
            rest.remove_backends(&reused);
            update.set.push(rest);
        }
    }
    update
}
