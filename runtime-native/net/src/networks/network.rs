//! A network on this node: its bridge or overlay, its peers and its load balancers.

use crate::ingress::routes::HostIngress;
use crate::kernel::link::Links;
use crate::kernel::netns::Netns;
use crate::kernel::sysctl;
use crate::networks::overlay::{IPV6_MIN_MTU, Overlay};
use crate::networks::spec::Spec;
use crate::tables::host_rules::HostInterface;
use crate::types::address::Family;
use crate::types::balancer::Balancer;
use crate::types::error::{Error, Kind, Result};
use crate::types::model::{BridgeSpec, Endpoint, IngressPort, Peer};
use crate::types::peer_keys::AnnouncementKeys;
use creel_failure::OrWarn;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The saved state of a network, from which it is restored after a restart.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NetworkRecord {
    pub(crate) spec: Spec,
    #[serde(default)]
    pub(crate) peers: BTreeMap<Ipv4Addr, Peer>,
    #[serde(default)]
    pub(crate) balancers: BTreeMap<String, Balancer>,
    #[serde(default)]
    pub(crate) announcement_keys: Option<AnnouncementKeys>,
}

/// The kernel devices of a network.
pub(crate) enum Devices {
    Bridge { index: u32 },
    Overlay(Box<Overlay>),
    Macvlan { parent: u32 },
    External,
}

impl Devices {
    /// The network's bridge (or the parent of macvlan interfaces) and a netlink socket in its namespace; `host` is the
    /// socket of the node's namespace.
    pub(crate) fn bridge<'a>(&'a mut self, host: &'a mut Links) -> (u32, &'a mut Links) {
        match self {
            Self::Bridge { index } | Self::Macvlan { parent: index } => (*index, host),
            Self::Overlay(overlay) => (overlay.bridge, &mut overlay.links),
            Self::External => (0, host),
        }
    }
}

pub(crate) struct Network {
    pub(crate) record: NetworkRecord,
    pub(crate) devices: Devices,
    /// Addresses whose last endpoint had an explicit hardware address, which neighbours may have cached.
    pub(crate) chosen: BTreeSet<Ipv4Addr>,
    /// The name that users see.
    pub(crate) name: String,
    /// This node's data-path address, on an overlay.
    pub(crate) here: Ipv4Addr,
    /// This node's position among the nodes of the overlay. Its round robin starts at the backend with this position.
    pub(crate) rank: usize,
}

impl Network {
    pub(crate) fn new(record: NetworkRecord, devices: Devices) -> Self {
        Self {
            record,
            devices,
            chosen: BTreeSet::new(),
            name: String::new(),
            here: Ipv4Addr::UNSPECIFIED,
            rank: 0,
        }
    }

    pub(crate) fn is_overlay(&self) -> bool {
        matches!(self.devices, Devices::Overlay(_))
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(&self.record.spec, Spec::Overlay(o) if o.encrypted)
    }

    /// The network's interface in the node's own namespace, if it has one.
    pub(crate) fn host_interface(&self, family: Family) -> Option<HostInterface> {
        let subnet = self.record.spec.prefix(family);
        // IPv6 is disabled on interfaces without it; IPv4 cannot be.
        if family == Family::V6 && subnet.is_none() {
            return None;
        }
        match &self.record.spec {
            Spec::Bridge(b) => Some(HostInterface {
                name: b.name.clone(),
                internal: b.internal,
                icc: b.icc,
                masquerade: subnet.filter(|_| b.masquerade && !b.internal),
            }),
            Spec::Overlay(o) => o.ingress.then(|| HostInterface {
                name: crate::networks::overlay::host_interface_name(o),
                internal: true,
                icc: false,
                masquerade: None,
            }),
            Spec::Macvlan(_) | Spec::External(_) => None,
        }
    }

    /// The same, if this is the ingress network.
    pub(crate) fn host_ingress(&self, family: Family) -> Option<HostIngress> {
        let Spec::Overlay(o) = &self.record.spec else {
            return None;
        };
        let own = o.node_address.filter(|_| o.ingress)?;
        let (address, network, prefix) = match family {
            Family::V4 => (own.into(), o.subnet.network.into(), o.subnet.prefix),
            Family::V6 => (
                o.address6(own)?.into(),
                o.address6(o.subnet.network)?.into(),
                o.ipv6?.prefix,
            ),
        };
        Some(HostIngress {
            name: crate::networks::overlay::host_interface_name(o),
            address,
            network,
            prefix,
            second_subnet: o.second_subnet.filter(|_| family == Family::V4),
            pool: o.subnet,
        })
    }

    /// The MTU of a new endpoint; `default` gives that of bridges without their own.
    pub(crate) fn mtu(&self, default: impl FnOnce() -> u32) -> u32 {
        match (&self.record.spec, &self.devices) {
            (Spec::Bridge(b), _) if b.mtu > 0 => b.mtu,
            (Spec::Macvlan(m), _) => m.mtu,
            (_, Devices::Overlay(o)) => o.mtu,
            (spec, _) if spec.has(Family::V6) => default().max(IPV6_MIN_MTU),
            _ => default(),
        }
    }

    /// The gateway for an endpoint's default route, if it has one on this network.
    pub(crate) fn gateway(&self, endpoint: &Endpoint, family: Family) -> Option<IpAddr> {
        if let Some(link) = &endpoint.external {
            return match family {
                Family::V4 => link.gateway.map(IpAddr::V4),
                Family::V6 => link.gateway6.map(IpAddr::V6),
            };
        }
        let spec = &self.record.spec;
        let gateway = match spec {
            Spec::Bridge(b) if !b.internal => b.gateway,
            Spec::Macvlan(m) => m.gateway?,
            _ => return None,
        };
        match family {
            Family::V4 => spec.address(family, gateway),
            Family::V6 => spec.ipv6().map(|ipv6| ipv6.gateway.into()),
        }
    }

    /// The load balancers as DNS shows them: without backends on these nodes.
    pub(crate) fn balancers<'a>(
        &'a self,
        silent: &'a BTreeSet<Ipv4Addr>,
    ) -> impl Iterator<Item = Cow<'a, Balancer>> {
        let all = self.record.balancers.values();
        all.map(|balancer| without_nodes(balancer, &self.record.peers, silent))
    }

    /// Whether one table translates the virtual addresses for all sandboxes. Each of them still translates those that may lead to
    /// itself, because it would drop packets that arrive with its own address as the source.
    pub(crate) fn shares_balancer(&self) -> bool {
        matches!(&self.devices, Devices::Overlay(overlay) if overlay.shares_balancer())
    }

    /// Writes the locations of addresses and the virtual addresses of an overlay anew; `here` is this node's data-path address.
    pub(crate) fn program(&mut self, here: Ipv4Addr, silent: &BTreeSet<Ipv4Addr>) -> Result<()> {
        self.here = here;
        self.update_rank();
        let vips = self.vips(silent);
        if let Devices::Overlay(overlay) = &mut self.devices {
            overlay.write_vips(&vips)?;
            for peer in self.record.peers.values() {
                overlay.set_peer(peer, here)?;
            }
        }
        Ok(())
    }

    /// The ports that are published on every node.
    pub(crate) fn ports(&self) -> impl Iterator<Item = &IngressPort> {
        self.record.balancers.values().flat_map(|b| &b.ports)
    }

    /// The ingress nodes' addresses, this node's first.
    pub(crate) fn nodes(&self) -> Vec<Ipv4Addr> {
        match &self.record.spec {
            Spec::Overlay(o) if o.ingress => {
                let others = self.record.peers.values().filter(|p| p.node).map(|p| p.address);
                o.node_address.into_iter().chain(others).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// The balancer without its backends on these nodes (by data-path address), unless it has no others.
fn without_nodes<'a>(
    balancer: &'a Balancer,
    peers: &BTreeMap<Ipv4Addr, Peer>,
    silent: &BTreeSet<Ipv4Addr>,
) -> Cow<'a, Balancer> {
    let is_on = |address: &Ipv4Addr| {
        peers
            .get(address)
            .is_some_and(|peer: &Peer| silent.contains(&peer.vtep))
    };
    let lost = match silent.is_empty() {
        true => 0,
        false => balancer.backends.iter().filter(|b| is_on(&b.address)).count(),
    };
    if lost == 0 || lost == balancer.backends.len() {
        return Cow::Borrowed(balancer);
    }
    let mut rest = balancer.clone();
    rest.backends.retain(|b| !is_on(&b.address));
    Cow::Owned(rest)
}

/// Creates a bridge with its address, or takes over an existing one with this address. Returns its index.
pub(crate) fn ensure_bridge(host: &Netns, links: &mut Links, spec: &BridgeSpec) -> Result<u32> {
    let has_address = !spec.no_ipv4 && !spec.isolated;
    if let Some(link) = links.get(&spec.name)? {
        let ours = !has_address
            || links
                .addresses()?
                .contains(&(link.index, spec.gateway, spec.subnet.prefix));
        let name = &spec.name;
        if link.kind != "bridge" {
            let text =
                format!("the interface {name} already exists and is not a bridge: choose another name");
            return Err(Error::new(Kind::Conflict, text));
        }
        if !ours {
            let text = format!(
                "the interface {name} already exists and is not this network's bridge: choose another name, stop \
                 the other creel-engine that uses it or, if nothing does, remove it with `ip link delete {name}`"
            );
            return Err(Error::new(Kind::Conflict, text));
        }
        return Ok(link.index);
    }
    let routed = if spec.no_ipv4 {
        Vec::new()
    } else {
        links.ip_routes()?
    };
    if let Some(other) = routed.iter().find(|route| route.excludes(spec.subnet)) {
        let text = format!(
            "the subnet {} overlaps {}, which this node already has a route for",
            spec.subnet, other.subnet
        );
        return Err(Error::new(Kind::Conflict, text));
    }
    let index = links.add_bridge(&spec.name, Some(crate::Mac::derived(spec.gateway)), spec.mtu)?;
    let finish = |links: &mut Links| {
        match spec.ipv6.filter(|_| !spec.isolated6) {
            None => sysctl::disable_ipv6(host, &spec.name)?,
            Some(ipv6) => {
                sysctl::enable_ipv6(host, &spec.name)?;
                links.add_address(index, IpAddr::V6(ipv6.gateway), ipv6.prefix)?;
            }
        }
        sysctl::write(
            host,
            &[(sysctl::interface_setting(&spec.name, "route_localnet"), "1")],
        )?;
        if has_address {
            links.add_address(index, IpAddr::V4(spec.gateway), spec.subnet.prefix)?;
        }
        links.set_up(index)
    };
    finish(links).inspect_err(|_| links.delete(&spec.name).or_warn("delete an unfinished bridge"))?;
    Ok(index)
}
