//! What the specs of all kinds of networks have in common.

use crate::tables::vip_rules::Vip;
use crate::types::address::{Family, Prefix, Subnet};
use crate::types::model::{BridgeSpec, ExternalSpec, Ipv6Gateway, MacvlanMode, MacvlanSpec, OverlaySpec};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Spec {
    Bridge(BridgeSpec),
    Overlay(OverlaySpec),
    Macvlan(MacvlanSpec),
    External(ExternalSpec),
}

impl Spec {
    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Bridge(b) => &b.network_id,
            Self::Overlay(o) => &o.network_id,
            Self::Macvlan(m) => &m.network_id,
            Self::External(e) => &e.network_id,
        }
    }

    pub(crate) fn subnet(&self) -> Subnet {
        match self {
            Self::Bridge(b) => b.subnet,
            Self::Overlay(o) => o.subnet,
            Self::Macvlan(m) => m.subnet,
            Self::External(e) => e.subnet,
        }
    }

    pub(crate) fn subnets(&self) -> Vec<Subnet> {
        match self {
            Self::Overlay(o) => o.subnets(),
            _ => vec![self.subnet()],
        }
    }

    pub(crate) fn ipv6(&self) -> Option<Ipv6Gateway> {
        match self {
            Self::Bridge(b) => b.ipv6,
            Self::Overlay(o) => o.ipv6,
            Self::Macvlan(m) => m.ipv6,
            Self::External(e) => e.ipv6,
        }
    }

    /// Whether the network has addresses of this family.
    pub(crate) fn has(&self, family: Family) -> bool {
        match (family, self) {
            (Family::V6, _) => self.ipv6().is_some(),
            (Family::V4, Self::Bridge(b)) => !b.no_ipv4,
            (Family::V4, Self::Overlay(o)) => !o.no_ipv4,
            (Family::V4, Self::Macvlan(m)) => !m.no_ipv4,
            (Family::V4, Self::External(e)) => !e.no_ipv4,
        }
    }

    pub(crate) fn families(&self) -> impl Iterator<Item = Family> {
        Family::ALL.into_iter().filter(|family| self.has(*family))
    }

    pub(crate) fn prefix(&self, family: Family) -> Option<Prefix> {
        match family {
            Family::V4 => self
                .has(family)
                .then(|| Prefix::new(self.subnet().network, self.subnet().prefix)),
            Family::V6 => self.ipv6().map(|ipv6| Prefix::new(ipv6.gateway, ipv6.prefix)),
        }
    }

    /// The address of this family for a peer, backend or virtual address, which are known by their IPv4 address.
    pub(crate) fn address(&self, family: Family, address: Ipv4Addr) -> Option<IpAddr> {
        match (family, self) {
            (Family::V4, _) => self.has(family).then_some(address.into()),
            (Family::V6, Self::Overlay(o)) => o.address6(address).map(IpAddr::V6),
            (Family::V6, _) => None,
        }
    }

    /// The same for all families.
    pub(crate) fn addresses(&self, address: Ipv4Addr) -> impl Iterator<Item = IpAddr> {
        self.families()
            .filter_map(move |family| self.address(family, address))
    }

    /// These virtual addresses and their backends, for each family.
    pub(crate) fn vips_of_families(&self, vips: &[Vip]) -> Vec<Vip<IpAddr>> {
        let of_family = |family| {
            let address = move |address: Ipv4Addr| self.address(family, address);
            vips.iter().filter_map(move |(vip, backends)| {
                Some((address(*vip)?, backends.as_ref().map(|b| b.filter_map(address))))
            })
        };
        self.families().flat_map(of_family).collect()
    }

    /// The mode of a macvlan network.
    pub(crate) fn macvlan(&self) -> Option<MacvlanMode> {
        match self {
            Self::Macvlan(m) => Some(m.mode),
            _ => None,
        }
    }

    pub(crate) fn is_ingress(&self) -> bool {
        matches!(self, Self::Overlay(o) if o.ingress)
    }
}
