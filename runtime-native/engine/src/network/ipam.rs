//! IP address management of bridge and macvlan networks: subnets for new networks, and addresses for containers.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use creel_net::{IpRoute, Subnet};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::error::{EngineError, ErrorCode, Result};

/// Parses a subnet such as `172.17.0.0/16`; host bits are cleared.
pub fn parse_subnet(text: &str) -> Result<Subnet> {
    let subnet: Option<Subnet> = text.parse().ok();
    subnet
        .filter(|s| s.prefix > 0)
        .ok_or_else(|| EngineError::invalid(format!("invalid subnet {text}: it needs the form 10.1.0.0/16")))
}

/// Parses a subnet such as `fd00:1::/64`; host bits are cleared.
pub fn parse_subnet6(text: &str) -> Result<Ipv6Net> {
    let subnet = text.parse().ok().filter(|s: &Ipv6Net| s.prefix_len() >= 8);
    subnet.map(|s| s.trunc()).ok_or_else(|| {
        EngineError::invalid(format!(
            "invalid IPv6 subnet {text}: it needs the form fd00:1::/64"
        ))
    })
}

/// The subnet in the type that serves both versions of IP.
pub fn to_ip_net(subnet: Subnet) -> IpNet {
    Ipv4Net::new_assert(subnet.network, subnet.prefix).into()
}

/// Whether two subnets have addresses in common.
pub fn overlaps(a: IpNet, b: IpNet) -> bool {
    a.contains(&b) || b.contains(&a)
}

/// A range from which networks get subnets of one size.
#[derive(Debug, Clone, Copy)]
pub struct SubnetPool {
    pub base: Subnet,
    /// The prefix length of the subnets.
    pub size: u8,
}

impl SubnetPool {
    /// Reads `--default-address-pool`, such as `base=10.200.0.0/16,size=24`. A pool of IPv6 gives none.
    pub fn parse(text: &str) -> std::result::Result<Option<Self>, String> {
        let value = |key| {
            text.split(',')
                .find_map(|part| part.strip_prefix(key))
                .unwrap_or_default()
        };
        match (value("base=").parse(), value("size=").parse::<u8>()) {
            (Ok(IpNet::V6(_)), Ok(_)) => Ok(None),
            (Ok(IpNet::V4(base)), Ok(size @ 1..=30)) => Ok(Some(Self {
                base: Subnet::new(base.addr(), base.prefix_len()),
                size: size.max(base.prefix_len()),
            })),
            _ => Err(format!(
                "invalid --default-address-pool {text}: use base=10.200.0.0/16,size=24, with a size up to 30"
            )),
        }
    }

    /// Docker's default pools.
    fn defaults() -> Vec<Self> {
        let pool = |a, b, prefix, size| Self {
            base: Subnet::new(Ipv4Addr::new(a, b, 0, 0), prefix),
            size,
        };
        vec![
            pool(172, 17, 16, 16),
            pool(172, 18, 15, 16),
            pool(172, 20, 14, 16),
            pool(172, 24, 13, 16),
            pool(192, 168, 16, 20),
        ]
    }

    /// The first subnet for which `obstacle` names nothing that is in its way.
    fn first(&self, obstacle: impl Fn(Subnet) -> Option<Subnet>) -> Option<Subnet> {
        let mut subnet = Subnet::new(self.base.network, self.size);
        while let Some(other) = obstacle(subnet) {
            let next = other
                .broadcast()
                .max(subnet.broadcast())
                .to_bits()
                .checked_add(1)?;
            subnet = Subnet::new(next.into(), self.size);
        }
        self.base.contains(subnet.network).then_some(subnet)
    }
}

/// The first subnet of the pools that overlaps neither `taken` nor a route. If there is none, it may be a part of what a
/// router leads to: a VPN may have routes to all private addresses.
pub fn free_subnet(pools: &[SubnetPool], taken: &[Subnet], routes: &[IpRoute]) -> Result<Subnet> {
    let pools = if pools.is_empty() {
        &SubnetPool::defaults()
    } else {
        pools
    };
    let first = |in_the_way: fn(&IpRoute, Subnet) -> bool| {
        let obstacle = |subnet| {
            let route = routes.iter().find(|route| in_the_way(route, subnet));
            route
                .map(|route| route.subnet)
                .or_else(|| taken.iter().find(|t| t.overlaps(&subnet)).copied())
        };
        pools.iter().find_map(|pool| pool.first(obstacle))
    };
    first(|route, subnet| route.subnet.overlaps(&subnet))
        .or_else(|| first(IpRoute::excludes))
        .ok_or_else(|| {
            EngineError::new(
                ErrorCode::AddressPoolExhausted,
                "all predefined address pools have been fully subnetted: remove networks or name a subnet",
            )
        })
}

/// The addresses of one subnet, of either version of IP.
#[derive(Debug)]
pub struct AddressPool {
    subnet: IpNet,
    range: IpNet,
    used: BTreeSet<u128>,
    /// The last address that was allocated, if they are allocated in turn.
    last: Option<u128>,
}

impl AddressPool {
    /// Contains all of `subnet`. Addresses are allocated from `range`: always the lowest free one, or in turn.
    pub fn new(subnet: IpNet, range: Option<IpNet>, in_turn: bool) -> Self {
        Self {
            subnet,
            range: range.unwrap_or(subnet),
            used: BTreeSet::new(),
            last: in_turn.then_some(0),
        }
    }

    /// The addresses that [`Self::allocate`] chooses from.
    pub fn range(&self) -> IpNet {
        self.range
    }

    /// Allocates a free address, if there is one.
    pub fn allocate(&mut self) -> Option<IpAddr> {
        let (first, last) = self.bounds();
        let next = self.last.map_or(first, |last| last.saturating_add(1).max(first));
        let free = self.free(next, last).or_else(|| self.free(first, last))?;
        self.used.insert(free);
        self.last = self.last.map(|_| free);
        Some(match self.subnet {
            IpNet::V4(_) => Ipv4Addr::from(free as u32).into(),
            IpNet::V6(_) => Ipv6Addr::from(free).into(),
        })
    }

    /// The lowest free address between these.
    fn free(&self, first: u128, last: u128) -> Option<u128> {
        if first > last {
            return None;
        }
        let mut candidate = first;
        for used in self.used.range(first..=last) {
            if *used != candidate {
                break;
            }
            candidate = candidate.checked_add(1)?;
        }
        (candidate <= last).then_some(candidate)
    }

    /// Reserves a specific address.
    pub fn reserve(&mut self, address: IpAddr) -> Result<()> {
        // The first address of an IPv6 subnet is that of all routers.
        if !self.subnet.contains(&address) || (address.is_ipv6() && address == self.subnet.network()) {
            return Err(EngineError::invalid(format!(
                "user specified IP address {address} is not in the network's subnet {}",
                self.subnet
            )));
        }
        if !self.used.insert(number(address)) {
            return Err(EngineError::conflict(format!(
                "Address already in use: {address}"
            )));
        }
        Ok(())
    }

    /// Releases an address.
    pub fn release(&mut self, address: IpAddr) {
        self.used.remove(&number(address));
    }

    /// The range without the subnet's first address, and without the broadcast address of IPv4.
    fn bounds(&self) -> (u128, u128) {
        let (first, last) = (number(self.range.network()), number(self.range.broadcast()));
        let first_host = first.max(number(self.subnet.network()).saturating_add(1));
        match self.subnet {
            IpNet::V4(subnet) if subnet.prefix_len() >= 31 => (first, last),
            IpNet::V4(_) => (first_host, last.min(number(self.subnet.broadcast()) - 1)),
            IpNet::V6(_) => (first_host, last),
        }
    }
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn addresses_are_not_allocated_twice() {
        let subnet = to_ip_net(parse_subnet("10.0.0.0/29").unwrap());
        let host = |n| IpAddr::from([10, 0, 0, n]);
        let mut pool = AddressPool::new(subnet, None, false);
        pool.reserve(host(1)).unwrap();
        let given: Vec<_> = std::iter::from_fn(|| pool.allocate()).collect();
        assert_eq!(given, [2, 3, 4, 5, 6].map(host));
        pool.release(host(4));
        assert_eq!(pool.allocate(), Some(host(4)));
        assert!(pool.reserve(host(4)).is_err());
        assert!(pool.reserve(ip("10.0.1.4")).is_err());

        let mut pool = AddressPool::new(subnet, None, true);
        let in_turn = [(); 7].map(|()| {
            let address = pool.allocate().unwrap();
            pool.release(address);
            address
        });
        assert_eq!(in_turn, [1, 2, 3, 4, 5, 6, 1].map(host));
    }

    #[test]
    fn ipv6_addresses_are_not_allocated_twice() {
        let subnet = parse_subnet6("fd00:1::9/126").unwrap();
        assert_eq!(subnet.to_string(), "fd00:1::8/126");
        let mut pool = AddressPool::new(subnet.into(), None, false);
        let given: Vec<_> = std::iter::from_fn(|| pool.allocate()).collect();
        assert_eq!(given, ["fd00:1::9", "fd00:1::a", "fd00:1::b"].map(ip));
        pool.release(ip("fd00:1::a"));
        assert!(pool.reserve(ip("fd00:1::8")).is_err());
        assert!(pool.reserve(ip("fd00:1::9")).is_err());
        assert!(pool.reserve(ip("fd00:1::a")).is_ok());
        let wide = parse_subnet6("fd00::/16").unwrap();
        assert!(overlaps(subnet.into(), wide.into()));
        assert!(parse_subnet6("10.0.0.0/8").is_err() && parse_subnet6("fd00::/129").is_err());
    }

    #[test]
    fn free_subnet_skips_subnets_in_use() {
        let taken = [
            parse_subnet("172.17.3.0/24").unwrap(),
            parse_subnet("172.18.0.0/15").unwrap(),
        ];
        assert_eq!(
            free_subnet(&[], &taken, &[]).unwrap().to_string(),
            "172.20.0.0/16"
        );
        assert!(free_subnet(&[], &[parse_subnet("128.0.0.0/1").unwrap()], &[]).is_err());
    }
}
