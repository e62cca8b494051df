//! The driver `macvlan`.

use creel_net::{Host, MacvlanMode, MacvlanSpec};

use super::{Connection, Egress, NetworkDriver};
use crate::error::{EngineError, Result};
use crate::network::{ipv6_of, local_subnet, net_error};
use crate::proto::Network;

pub(super) struct Macvlan;

impl NetworkDriver for Macvlan {
    fn connection(&self) -> Connection {
        Connection::LocalAddress
    }

    fn egress(&self) -> Egress {
        Egress::Gateway
    }

    fn create_devices(&self, host: &Host, network: &Network) -> Result<()> {
        let option = |key: &str| network.options.get(key).map(String::as_str);
        let (subnet, gateway) = local_subnet(network)?;
        let spec = MacvlanSpec {
            network_id: network.id.clone(),
            parent: option("parent").unwrap_or_default().into(),
            mode: macvlan_mode(option("macvlan_mode").unwrap_or("bridge"))?,
            subnet,
            ipv6: ipv6_of(network)?,
            no_ipv4: network.no_ipv4,
            gateway: (!network.internal).then_some(gateway),
            mtu: network.mtu,
        };
        host.create_macvlan(spec).map_err(net_error)
    }
}

fn macvlan_mode(text: &str) -> Result<MacvlanMode> {
    match text {
        "bridge" => Ok(MacvlanMode::Bridge),
        "private" => Ok(MacvlanMode::Private),
        "vepa" => Ok(MacvlanMode::Vepa),
        "passthru" => Ok(MacvlanMode::Passthru),
        other => Err(EngineError::invalid(format!(
            "invalid macvlan_mode {other:?}: bridge, private, vepa or passthru"
        ))),
    }
}
