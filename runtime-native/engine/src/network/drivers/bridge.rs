//! The driver `bridge`.

use creel_net::{BridgeSpec, Host};

use super::{Connection, Egress, NetworkDriver};
use crate::error::Result;
use crate::network::{DEFAULT_BRIDGE, GATEWAY_BRIDGE, ipv6_of, local_subnet, net_error};
use crate::option_values::boolean;
use crate::proto::Network;

pub(super) struct Bridge;

impl NetworkDriver for Bridge {
    fn connection(&self) -> Connection {
        Connection::LocalAddress
    }

    fn egress(&self) -> Egress {
        Egress::Gateway
    }

    fn is_bridge(&self) -> bool {
        true
    }

    fn has_names(&self, network: &Network) -> bool {
        network.name != DEFAULT_BRIDGE
    }

    fn create_devices(&self, host: &Host, network: &Network) -> Result<()> {
        let option = |key: &str| network.options.get(key).map(String::as_str);
        let is_enabled = |key: &str| option(key).and_then(boolean).unwrap_or(true);
        let default_name = match network.name.as_str() {
            DEFAULT_BRIDGE => "creel0",
            GATEWAY_BRIDGE => GATEWAY_BRIDGE,
            _ => "",
        };
        let (subnet, gateway) = local_subnet(network)?;
        let spec = BridgeSpec {
            network_id: network.id.clone(),
            name: option("com.docker.network.bridge.name")
                .unwrap_or(default_name)
                .into(),
            subnet,
            gateway,
            ipv6: ipv6_of(network)?,
            no_ipv4: network.no_ipv4,
            mtu: network.mtu,
            internal: network.internal,
            isolated: network.isolated(),
            isolated6: network.isolated6(),
            icc: is_enabled("com.docker.network.bridge.enable_icc"),
            masquerade: is_enabled("com.docker.network.bridge.enable_ip_masquerade"),
        };
        host.create_bridge(spec).map_err(net_error)
    }
}
