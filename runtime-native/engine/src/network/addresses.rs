//! The addresses of an endpoint, and their forms in the calls of plugins.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use creel_net::{Mac, Subnet};
use ipnet::{IpNet, Ipv4Net};

use crate::error::Result;
use crate::plugin::{Answer, Client};
use crate::proto::Network;

/// The addresses of an endpoint.
#[derive(Default)]
pub(super) struct Addresses {
    pub(super) v4: Option<Ipv4Net>,
    pub(super) v6: Option<Ipv6Addr>,
    pub(super) mac: Option<Mac>,
}

/// Parses a field of a plugin's answer to `method`; none if it is empty.
pub(super) fn parse_field<T: FromStr>(
    client: &Client,
    method: &str,
    answer: &Answer,
    name: &str,
) -> Result<Option<T>> {
    let text = answer.text(name);
    let invalid = |_| client.error(method, format_args!("invalid {name} {text:?}"));
    (!text.is_empty())
        .then(|| text.parse().map_err(invalid))
        .transpose()
}

/// The prefix length of a subnet; 0 if there is none.
pub(super) fn prefix_of(subnet: &str) -> u8 {
    subnet.parse().map_or(0, |subnet: IpNet| subnet.prefix_len())
}

/// The subnets of IPv4 that a network has.
pub(super) fn subnets_of(network: &Network) -> Vec<Subnet> {
    let texts = [&network.subnet].into_iter().chain(&network.second_subnet);
    texts.filter_map(|text| text.parse().ok()).collect()
}

/// The prefix length of the network's subnet that contains the address.
pub(super) fn prefix_in(network: &Network, address: Ipv4Addr) -> u8 {
    let subnet = subnets_of(network).into_iter().find(|it| it.contains(address));
    subnet.map_or_else(|| prefix_of(&network.subnet), |it| it.prefix)
}

/// An address with the prefix length of its subnet.
pub(super) fn with_prefix(address: &str, subnet: &str) -> String {
    format!("{address}/{}", prefix_of(subnet))
}
