//! Checks a new network, and chooses what its request leaves open.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};

use ipnet::IpNet;

use super::drivers::Connection;
use super::ipam::{AddressPool, free_subnet, overlaps, parse_subnet, parse_subnet6, to_ip_net};
use super::{HOST_BINDING, Networks, net_error, parse_address, parse_address6};
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::Network;

impl Networks {
    pub(super) fn set_defaults(&self, network: &mut Network, connection: Connection) -> Result<()> {
        if !matches!(network.mtu, 0 | 68..=65_535) {
            let text = format!("invalid MTU {}: use a number from 68 to 65535", network.mtu);
            return Err(EngineError::invalid(text));
        }
        let is_isolated = |version: &str| {
            let mode = network
                .options
                .get(&format!("com.docker.network.bridge.gateway_mode_{version}"));
            (network.internal && mode.is_some_and(|mode| mode == "isolated")).then_some(true)
        };
        (network.isolated, network.isolated6) = (is_isolated("ipv4"), is_isolated("ipv6"));
        match connection {
            Connection::LocalAddress => match (network.no_ipv4, network.ipv6) {
                (true, false) => Err(EngineError::invalid("IPv4 or IPv6 must be enabled")),
                (true, true) => self.set_ipv6_defaults(network),
                (false, false) => self.set_ipv4_defaults(network),
                (false, true) => {
                    self.set_ipv4_defaults(network)?;
                    self.set_ipv6_defaults(network)
                }
            },
            Connection::ClusterAddress => parse_subnet(&network.subnet).map(drop),
            Connection::Host | Connection::Nothing if network.predefined => Ok(()),
            Connection::Host | Connection::Nothing => {
                let text = format!("only one instance of {:?} network is allowed", network.driver);
                Err(EngineError::new(ErrorCode::PredefinedNetwork, text))
            }
        }
    }

    fn set_ipv4_defaults(&self, network: &mut Network) -> Result<()> {
        let subnet = if network.subnet.is_empty() {
            let networks = self.all();
            let taken: Vec<_> = networks
                .iter()
                .filter_map(|e| parse_subnet(&e.record.subnet).ok())
                .collect();
            free_subnet(
                &self.settings.pools,
                &taken,
                &self.host.ip_routes().map_err(net_error)?,
            )?
        } else {
            parse_subnet(&network.subnet)?
        };
        let range = match network.ip_range.as_str() {
            "" => subnet,
            text => parse_subnet(text)?,
        };
        self.check_subnet(to_ip_net(subnet), to_ip_net(range), &network.aux_addresses)?;
        if let Some(address) = network.options.get(HOST_BINDING) {
            parse_address(address).map_err(|error| error.context(HOST_BINDING))?;
        }
        network.subnet = subnet.to_string();
        if network.gateway.is_empty() {
            let first = range.nth(1).or(subnet.nth(1));
            network.gateway = first.unwrap_or(subnet.network).to_string();
        }
        Ok(())
    }

    fn set_ipv6_defaults(&self, network: &mut Network) -> Result<()> {
        if network.subnet6.is_empty() {
            // A unique local subnet (RFC 4193) with the random bits of the network's id.
            let bits = |from: usize, to: usize| network.id.get(from..to).unwrap_or("1");
            network.subnet6 = format!(
                "fd{}:{}:{}:{}::/64",
                bits(0, 2),
                bits(2, 6),
                bits(6, 10),
                bits(10, 14)
            );
        }
        let subnet = parse_subnet6(&network.subnet6)?;
        if subnet.prefix_len() > 126 {
            let text = format!("the subnet {subnet} is too small: use /126 or larger");
            return Err(EngineError::invalid(text));
        }
        let range = match network.ip_range6.as_str() {
            "" => subnet,
            text => parse_subnet6(text)?,
        };
        self.check_subnet(subnet.into(), range.into(), &network.aux_addresses6)?;
        let gateway = match network.gateway6.as_str() {
            "" => {
                let within = if range.prefix_len() < 128 { range } else { subnet };
                Ipv6Addr::from_bits(within.network().to_bits() + 1)
            }
            text => parse_address6(text)?,
        };
        AddressPool::new(subnet.into(), None, false).reserve(gateway.into())?;
        network.subnet6 = subnet.to_string();
        network.gateway6 = gateway.to_string();
        Ok(())
    }

    /// A subnet must overlap no other network's, and contain its IP range and its auxiliary addresses.
    fn check_subnet(&self, subnet: IpNet, range: IpNet, auxiliary: &HashMap<String, String>) -> Result<()> {
        for entry in self.all() {
            let Network {
                name,
                subnet: v4,
                subnet6: v6,
                ..
            } = &entry.record;
            let mut subnets = [v4, v6].into_iter().filter_map(|text| text.parse().ok());
            if let Some(other) = subnets.find(|other| overlaps(subnet, *other)) {
                let text = format!(
                    "invalid pool request: Pool overlaps with other one on this address space: {subnet} and network {name} ({other})"
                );
                return Err(EngineError::new(ErrorCode::PredefinedNetwork, text));
            }
        }
        if !overlaps(subnet, range) {
            let text = format!("the IP range {range} is not in the subnet {subnet}");
            return Err(EngineError::invalid(text));
        }
        for (name, address) in auxiliary {
            if !address
                .parse()
                .is_ok_and(|address: IpAddr| subnet.contains(&address))
            {
                let text = format!("the auxiliary address {name}={address} is not in the subnet {subnet}");
                return Err(EngineError::invalid(text));
            }
        }
        Ok(())
    }
}
