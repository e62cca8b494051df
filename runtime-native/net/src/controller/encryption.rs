//! Which overlay networks are encrypted, and which nodes are at the other ends of the tunnel.

use crate::controller::Controller;
use crate::kernel::netns::Netns;
use crate::networks::network::{Devices, Network};
use crate::networks::overlay::Underlay;
use crate::networks::spec::Spec;
use crate::tunnel::{PeerConfig, Peers};
use crate::types::error::Result;
use crate::types::model::{OverlaySpec, Peer};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// The tunnel's namespace, the addresses of the other nodes inside and outside, and its MTU.
type TunnelEnds = (Netns, BTreeMap<Ipv4Addr, Ipv4Addr>, u32);

impl OverlaySpec {
    /// The same network with encryption, if it has none.
    pub(crate) fn encrypted(&self) -> Option<Self> {
        let spec = Self {
            encrypted: true,
            ..self.clone()
        };
        (!self.encrypted).then_some(spec)
    }
}

impl Controller {
    /// Encrypts the packets of an overlay that exists already.
    pub(crate) fn encrypt(&mut self, id: &str) -> Result<()> {
        let (address, port) = (self.data_path()?, self.vxlan_port);
        let tunnel = self
            .tunnel
            .ensure(&self.netns, &mut self.links, address, port, self.last_mtu)?;
        let Some(network) = self.networks.get_mut(id) else {
            return Ok(());
        };
        if let (Spec::Overlay(spec), Devices::Overlay(overlay)) =
            (&mut network.record.spec, &mut network.devices)
        {
            let tunnel = Some(tunnel);
            overlay.move_to(
                spec,
                &mut self.links,
                Underlay {
                    tunnel,
                    address,
                    port,
                },
            )?;
            spec.encrypted = true;
        }
        network.program(address, &self.silent_nodes)?;
        self.update_tunnel()?;
        self.rebuild_host_table()?;
        self.save_network(id)
    }

    /// None if no encrypted network has containers on other nodes.
    pub(crate) fn tunnel_to_try(&mut self) -> Result<Option<TunnelEnds>> {
        let Some((netns, mtu)) = self.tunnel.inside()? else {
            return Ok(None);
        };
        let here = self.data_path()?;
        let encrypted = self.networks.values().filter(|n| n.is_encrypted());
        let peers = encrypted.flat_map(|n| n.record.peers.values());
        let others = peers.filter(|peer| peer.key.is_some() && peer.vtep != here);
        let nodes: BTreeMap<_, _> = others.map(|peer| (peer.vtep, peer.vtep)).collect();
        Ok((!nodes.is_empty()).then_some((netns, nodes, mtu)))
    }

    /// Restarts the process that encrypts, if it has ended.
    pub(crate) fn revive_tunnel(&mut self) -> Result<()> {
        if self.tunnel.is_alive() {
            return Ok(());
        }
        tracing::warn!("the process that encrypts overlay networks has ended; starting another");
        self.tunnel.forget_interface();
        let (address, port) = (self.data_path()?, self.vxlan_port);
        self.tunnel
            .ensure(&self.netns, &mut self.links, address, port, self.last_mtu)?;
        self.update_tunnel()
    }

    /// Sets the nodes at the other ends of the tunnel, and closes it when there are no encrypted networks.
    pub(crate) fn update_tunnel(&mut self) -> Result<()> {
        let encrypted: Vec<_> = self.networks.values().filter(|n| n.is_encrypted()).collect();
        if encrypted.is_empty() {
            return self.tunnel.close();
        }
        let peers = encrypted.iter().flat_map(|n: &&Network| n.record.peers.values());
        let config = |peer: &Peer| PeerConfig {
            address: peer.vtep,
            preshared_key: peer.preshared_key.unwrap_or_default(),
        };
        let peers: Peers = peers.filter_map(|p| Some((p.key?, config(p)))).collect();
        self.tunnel.set_peers(peers, self.vxlan_port)
    }
}
