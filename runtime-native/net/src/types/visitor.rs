//! The addresses with which the proxy passes on IPv6 visitors.
//!
//! | client | the server | the source that it sees |
//! |---|---|---|
//! | `::1`, or another address of the node | any | the node's address on the container's network |
//! | a visitor | accepts IPv6 on a [path](Path) | the visitor's own address |
//! | a visitor | any other | an address in [`DERIVED`] |

use crate::types::address::{Prefix, Subnet};
use ring::digest::{SHA256, digest};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The proxy connects from these addresses, which the node has anyway, so replies need no route.
pub(crate) const STAND_INS: Subnet = Subnet {
    network: Ipv4Addr::new(127, 128, 0, 0),
    prefix: 9,
};
/// What those are translated to: a part of the reserved range 240.0.0.0/4, which is neither private nor anybody's.
pub(crate) const DERIVED: Subnet = Subnet {
    network: Ipv4Addr::new(240, 0, 0, 0),
    prefix: STAND_INS.prefix,
};

/// The unique local prefix of all paths.
pub(crate) const PATHS: (Ipv6Addr, u8) = (Ipv6Addr::new(0xfd63, 0x7265, 0x656c, 0, 0, 0, 0, 0), 48);

/// A network without IPv6 that carries visitors to containers which have IPv6 on another one. Each address there is paired with
/// one of IPv6, which only the proxy connects to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    Ingress,
    Bridge,
}

impl Path {
    pub(crate) fn address(self, address: Ipv4Addr) -> Ipv6Addr {
        Ipv6Addr::from_bits(PATHS.0.to_bits() | (self as u128) << 64 | u128::from(address.to_bits()))
    }

    /// The reverse; none for an address that is on no path.
    pub(crate) fn ipv4_of(address: IpAddr) -> Option<Ipv4Addr> {
        let IpAddr::V6(address) = address else { return None };
        (address.segments()[..3] == PATHS.0.segments()[..3])
            .then(|| Ipv4Addr::from_bits(address.to_bits() as u32))
    }
}

/// A sandbox's endpoint on a path.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct VisitorLink {
    pub(crate) path: Path,
    pub(crate) network_id: String,
    pub(crate) ifname: String,
    pub(crate) address: IpAddr,
    /// The nodes that send them, by their IPv4 address on that network.
    pub(crate) senders: Vec<Ipv4Addr>,
    pub(crate) udp_ports: BTreeSet<u16>,
}

pub(crate) fn paths() -> Prefix {
    Prefix::new(PATHS.0, PATHS.1)
}

/// The same on every node and in every release, since applications store it and balancers hash it.
pub(crate) fn stand_in(visitor: Ipv6Addr) -> Ipv4Addr {
    hash_into(STAND_INS, visitor)
}

/// The loopback address that stands for one of the node's IPv6 addresses.
pub(crate) fn alias(address: Ipv6Addr) -> Ipv4Addr {
    hash_into(Subnet::new(Ipv4Addr::new(127, 64, 0, 0), 10), address)
}

fn hash_into(subnet: Subnet, address: Ipv6Addr) -> Ipv4Addr {
    let hash = digest(&SHA256, &address.octets());
    let bytes = hash.as_ref();
    // Never the first or last address of a subnet.
    let hashed = Ipv4Addr::new(0, bytes[0], bytes[1], 1 + bytes[2] % 254);
    subnet.network | (hashed & !subnet.mask())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_ipv4_address_of_an_ipv6_client_is_stable() {
        assert_eq!(
            stand_in("2001:db8::1".parse().unwrap()).to_string(),
            "127.158.3.216"
        );
    }
}
