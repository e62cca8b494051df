//! The addresses of an endpoint, and their forms in the calls of plugins.

use std::net::Ipv6Addr;
use std::str::FromStr;

use creel_net::Mac;
use ipnet::{IpNet, Ipv4Net};

use crate::error::Result;
use crate::plugin::{Answer, Client};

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

/// An address with the prefix length of its subnet.
pub(super) fn with_prefix(address: &str, subnet: &str) -> String {
    format!("{address}/{}", prefix_of(subnet))
}
