//! The address and port from which this node sends the packets of overlays.

use super::Controller;
use crate::kernel::underlay::{OVERHEAD, link_with, underlay_mtu};
use crate::networks::network::{Devices, Network};
use crate::networks::overlay::Underlay;
use crate::networks::spec::Spec;
use crate::types::error::{Error, Kind, Result};
use std::net::Ipv4Addr;

const VXLAN_PORT: u16 = 4789;

impl Controller {
    /// This node's data-path address: the configured one, or else the source address of the default route.
    pub(crate) fn data_path(&mut self) -> Result<Ipv4Addr> {
        if let Some(address) = self.underlay {
            return Ok(address);
        }
        let index = self.links.default_route_link()?;
        let addresses = self.links.addresses()?;
        let Some((_, address, _)) = addresses.into_iter().find(|(i, _, _)| Some(*i) == index) else {
            let text = "this node has no default route: configure its data-path address";
            return Err(Error::new(Kind::Invalid, text));
        };
        self.set_data_path(address, self.vxlan_port, None)?;
        Ok(address)
    }

    pub(crate) fn set_data_path(
        &mut self,
        address: Ipv4Addr,
        port: u16,
        last_mtu: Option<u32>,
    ) -> Result<Option<u32>> {
        let port = port_or_default(port);
        if let Some(network) = self.networks.values().find(|n| n.is_overlay())
            && self.vxlan_port != port
        {
            let text = format!(
                "cannot change the data path's port while overlay network {} exists on this node",
                network.record.spec.id()
            );
            return Err(Error::new(Kind::InUse, text));
        }
        let link = link_with(&mut self.links, address)?;
        self.last_mtu = link.map(|index| self.links.mtu(index)).transpose()?.or(last_mtu);
        let has_appeared = self.is_underlay_absent && link.is_some();
        if has_appeared || self.underlay != Some(address) || self.vxlan_port != port {
            self.records.save("node", "data-path", &address)?;
            self.move_overlays(address)?;
            self.underlay = Some(address);
            self.vxlan_port = port;
            self.update_vxlan_egress()?;
        }
        self.is_underlay_absent = link.is_none();
        Ok(self.last_mtu)
    }

    /// The largest packet of the ingress network that leaves this node. It is below the network's `mtu` if that has moved to
    /// the tunnel or to a smaller interface: the kernel then tells senders the size.
    pub(crate) fn ingress_path_mtu(&mut self, mtu: u32) -> Result<u32> {
        let is_encrypted = self.networks.values().find_map(|n| match &n.record.spec {
            Spec::Overlay(spec) if spec.ingress => Some(spec.encrypted),
            _ => None,
        });
        let outer = match (is_encrypted, self.underlay) {
            (Some(true), _) => self.tunnel.inside()?.map(|(_, outer)| outer),
            (Some(false), Some(address)) => Some(underlay_mtu(&mut self.links, address, self.last_mtu)?),
            _ => None,
        };
        Ok(outer.map_or(mtu, |outer| mtu.min(outer - OVERHEAD)))
    }

    /// Sends the packets of all overlays from another address. Their containers stay connected.
    fn move_overlays(&mut self, address: Ipv4Addr) -> Result<()> {
        if !self.networks.values().any(Network::is_overlay) {
            return Ok(());
        }
        let port = self.vxlan_port;
        self.tunnel.close()?;
        for network in self.networks.values_mut() {
            let (Spec::Overlay(spec), Devices::Overlay(overlay)) =
                (&network.record.spec, &mut network.devices)
            else {
                continue;
            };
            let tunnel = match spec.encrypted {
                true => {
                    Some(
                        self.tunnel
                            .ensure(&self.netns, &mut self.links, address, port, self.last_mtu)?,
                    )
                }
                false => None,
            };
            let underlay = Underlay {
                tunnel,
                address,
                port,
            };
            overlay.move_to(spec, &mut self.links, underlay)?;
            network.program(address, &self.silent_nodes)?;
        }
        self.update_tunnel()?;
        self.rebuild_host_table()
    }
}

pub(super) fn port_or_default(port: u16) -> u16 {
    if port == 0 { VXLAN_PORT } else { port }
}
