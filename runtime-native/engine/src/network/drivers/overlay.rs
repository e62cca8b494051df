//! The driver `overlay`.

use creel_net::{Host, OverlaySpec};

use super::{Connection, Egress, NetworkDriver};
use crate::error::Result;
use crate::network::{ipv6_of, net_error, parse_address, parse_subnet};
use crate::proto::Network;

pub(super) struct Overlay;

impl NetworkDriver for Overlay {
    fn connection(&self) -> Connection {
        Connection::ClusterAddress
    }

    fn egress(&self) -> Egress {
        Egress::GatewayBridge
    }

    fn create_devices(&self, host: &Host, network: &Network) -> Result<()> {
        let node_address = match network.node_address.as_str() {
            "" => None,
            text => Some(parse_address(text)?),
        };
        let spec = OverlaySpec {
            network_id: network.id.clone(),
            vni: network.vni,
            subnet: parse_subnet(&network.subnet)?,
            second_subnet: network.second_subnet.as_deref().map(parse_subnet).transpose()?,
            mtu: network.mtu,
            ingress: network.ingress,
            node_address,
            encrypted: network.encrypted,
            // A node without IPv6 gets no tasks of the network, but forwards IPv4 to published ports.
            ipv6: ipv6_of(network)?.filter(|_| creel_net::has_ipv6()),
            no_ipv4: network.no_ipv4,
        };
        host.create_overlay(spec).map_err(net_error)
    }
}
