//! Checks a new network, and chooses what its request leaves open.

use std::sync::Mutex;

use creel_net::Subnet;

use super::ipam::{Ipv6Pool, free_subnet, parse_subnet};
use super::{HOST_BINDING, Networks, net_error, parse_address, parse_address6};
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::Network;

impl Networks {
    pub(super) fn set_defaults(&self, network: &mut Network) -> Result<()> {
        match network.driver.as_str() {
            "bridge" | "macvlan" if network.no_ipv4 => self.set_ipv6_defaults(network),
            "bridge" | "macvlan" => {
                let mut taken: Vec<Subnet> = self
                    .all()
                    .iter()
                    .filter_map(|e| parse_subnet(&e.record.subnet).ok())
                    .collect();
                let subnet = if network.subnet.is_empty() {
                    taken.extend(self.host.routed_subnets().map_err(net_error)?);
                    free_subnet(&taken)?
                } else {
                    let subnet = parse_subnet(&network.subnet)?;
                    if let Some(other) = taken.iter().find(|t| t.overlaps(&subnet)) {
                        let text = format!(
                            "invalid pool request: Pool overlaps with other one on this address space: {other}"
                        );
                        return Err(EngineError::new(ErrorCode::PredefinedNetwork, text));
                    }
                    subnet
                };
                network.subnet = subnet.to_string();
                if network.gateway.is_empty() {
                    let range = (!network.ip_range.is_empty())
                        .then(|| parse_subnet(&network.ip_range))
                        .transpose()?;
                    let first = range.unwrap_or(subnet).nth(1).or(subnet.nth(1));
                    network.gateway = first.unwrap_or(subnet.network).to_string();
                }
                if let Some(address) = network.options.get(HOST_BINDING) {
                    parse_address(address).map_err(|error| error.context(HOST_BINDING))?;
                }
                for (name, address) in &network.aux_addresses {
                    if !subnet.contains(parse_address(address)?) {
                        let text =
                            format!("the auxiliary address {name}={address} is not in the subnet {subnet}");
                        return Err(EngineError::invalid(text));
                    }
                }
                self.set_ipv6_defaults(network)
            }
            "overlay" => parse_subnet(&network.subnet).map(|_| ()),
            "host" | "null" if network.predefined => Ok(()),
            "host" => Err(EngineError::new(
                ErrorCode::PredefinedNetwork,
                "only one instance of \"host\" network is allowed",
            )),
            "null" => Err(EngineError::new(
                ErrorCode::PredefinedNetwork,
                "only one instance of \"null\" network is allowed",
            )),
            other => Err(EngineError::new(
                ErrorCode::NoSuchNetwork,
                format!("could not find plugin {other} in v1 plugin registry: plugin not found"),
            )),
        }
    }

    fn set_ipv6_defaults(&self, network: &mut Network) -> Result<()> {
        if !network.ipv6 {
            return match network.no_ipv4 {
                true => Err(EngineError::invalid("IPv4 or IPv6 must be enabled")),
                false => Ok(()),
            };
        }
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
        let mut pool = Ipv6Pool::parse(&network.subnet6)?;
        for other in self.all() {
            let overlaps =
                |known: &Mutex<Ipv6Pool>| pool.overlaps(&known.lock().expect("no panic while locked"));
            if other.pool6.as_ref().is_some_and(overlaps) {
                let text = format!(
                    "the subnet {pool} overlaps with that of the network {}",
                    other.record.name
                );
                return Err(EngineError::new(ErrorCode::PredefinedNetwork, text));
            }
        }
        network.subnet6 = pool.to_string();
        network.gateway6 = match network.gateway6.as_str() {
            "" => pool.allocate()?,
            text => pool.reserve(parse_address6(text)?)?,
        }
        .to_string();
        Ok(())
    }
}
