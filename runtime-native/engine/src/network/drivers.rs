//! Creates a network's devices on the host, by its driver.

use creel_net::{BridgeSpec, MacvlanMode, MacvlanSpec, OverlaySpec};

use super::ipam::parse_subnet;
use super::{DEFAULT_BRIDGE, GATEWAY_BRIDGE, Networks, ipv6_of, local_subnet, net_error, parse_address};
use crate::blocking::blocking;
use crate::error::{EngineError, Result};
use crate::option_values::boolean;
use crate::proto::Network;

impl Networks {
    pub(super) async fn ensure_on_host(&self, network: &Network) -> Result<()> {
        self.create_on_host(network).await?;
        let (host, id, name) = (self.host.clone(), network.id.clone(), network.name.clone());
        blocking(move || {
            host.name_network(&id, &name);
            Ok(())
        })
        .await
    }

    pub(super) async fn create_on_host(&self, network: &Network) -> Result<()> {
        let host = self.host.clone();
        let option = |key: &str| network.options.get(key).map(String::as_str);
        let is_enabled = |key: &str| option(key).and_then(boolean).unwrap_or(true);
        match network.driver.as_str() {
            "bridge" => {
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
                    icc: is_enabled("com.docker.network.bridge.enable_icc"),
                    masquerade: is_enabled("com.docker.network.bridge.enable_ip_masquerade"),
                };
                blocking(move || host.create_bridge(spec).map_err(net_error)).await
            }
            "macvlan" => {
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
                blocking(move || host.create_macvlan(spec).map_err(net_error)).await
            }
            "overlay" => {
                let node_address = match network.node_address.as_str() {
                    "" => None,
                    text => Some(parse_address(text)?),
                };
                let spec = OverlaySpec {
                    network_id: network.id.clone(),
                    vni: network.vni,
                    subnet: parse_subnet(&network.subnet)?,
                    mtu: network.mtu,
                    ingress: network.ingress,
                    node_address,
                    encrypted: network.encrypted,
                    // A node without IPv6 gets no tasks of the network, but forwards IPv4 to published ports.
                    ipv6: ipv6_of(network)?.filter(|_| creel_net::has_ipv6()),
                    no_ipv4: network.no_ipv4,
                };
                blocking(move || host.create_overlay(spec).map_err(net_error)).await
            }
            _ => Ok(()),
        }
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
