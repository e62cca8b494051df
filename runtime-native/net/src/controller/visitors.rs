//! Opens the [paths](Path) by which the proxy reaches containers with the address of an IPv6 visitor. The node forwards nothing:
//! it sends as the visitor, and takes the replies. A path that cannot be opened is no error, since the proxy then uses IPv4.

use crate::controller::Controller;
use crate::kernel::host_routes::VISITOR_TABLE;
use crate::kernel::sysctl;
use crate::networks::network::Network;
use crate::networks::overlay::IPV6_MIN_MTU;
use crate::networks::spec::Spec;
use crate::tables::ingress_balancer::IngressTargets;
use crate::tables::visitor_table::VisitorTable;
use crate::types::address::{Family, Mac, Subnet};
use crate::types::error::Result;
use crate::types::model::{Endpoint, IngressPort, Protocol};
use crate::types::visitor::{Path, VisitorLink};
use creel_failure::OrWarn;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The node's end of the paths. One stays open as long as its network exists, for the connections to former backends.
#[derive(Default)]
pub(crate) struct VisitorPaths {
    /// None: it must be written.
    table: Option<VisitorTable>,
    /// By network id.
    links: BTreeMap<String, HostLink>,
}

struct HostLink {
    path: Path,
    name: String,
    subnet: Subnet,
    /// None: it has not been set up.
    index: Option<u32>,
    neighbours: BTreeMap<IpAddr, Mac>,
}

impl VisitorPaths {
    pub(crate) fn is_any_open(&self) -> bool {
        !self.links.is_empty()
    }
}

impl Controller {
    /// The endpoints of a sandbox that need a path: it has IPv6 on an overlay, but not where its ports are published.
    pub(crate) fn visitor_links(&self, id: &str) -> Vec<VisitorLink> {
        let endpoints = self
            .sandboxes
            .get(id)
            .into_iter()
            .flat_map(|s| &s.record.endpoints);
        let endpoints = endpoints.filter_map(|e| Some((e, self.networks.get(&e.network_id)?)));
        let mut with_ipv6 = endpoints
            .clone()
            .filter(|(e, n)| e.address6.is_some() && n.is_overlay());
        if with_ipv6.clone().next().is_none() || with_ipv6.any(|(_, n)| n.record.spec.is_ingress()) {
            return Vec::new();
        }
        let without = endpoints.filter(|(_, network)| can_be_path(network));
        without.filter_map(|(e, network)| link_of(e, network)).collect()
    }

    /// Routes the links of a sandbox whose rules are in place, and leads visitors of its own ports there.
    pub(crate) fn route_visitors(&mut self, id: &str) {
        let Some(sandbox) = self.sandboxes.get_mut(id) else {
            return;
        };
        let routed = sandbox.update_visitor_routes();
        if matches!(routed, Ok(false)) {
            return;
        }
        let is_routed = routed.map_err(warn).is_ok();
        let endpoints = sandbox
            .record
            .endpoints
            .iter()
            .filter(|e| !e.published.is_empty());
        let endpoints = endpoints.map(|e| {
            (
                e.clone(),
                is_routed && sandbox.visitor_link(&e.network_id).is_some(),
            )
        });
        for (endpoint, has_link) in endpoints.collect::<Vec<_>>() {
            let neighbour = [(Path::Bridge.address(endpoint.address).into(), endpoint.mac())];
            let is_direct = has_link
                && self
                    .open_path(&endpoint.network_id, neighbour)
                    .map_err(warn)
                    .is_ok();
            self.ports.set_direct(&endpoint, is_direct);
        }
    }

    /// Leads visitors to the backends of the ingress ports that have IPv6.
    pub(crate) fn balance_visitors(&mut self) {
        let Some(id) = self.ingress().next().map(|n| n.record.spec.id().to_owned()) else {
            return;
        };
        let backends = self.visitor_backends();
        if backends.is_empty() && !self.visitors.links.contains_key(&id) {
            return;
        }
        let addresses = backends.iter().flat_map(|it| it.targets.addresses());
        let neighbours =
            addresses.filter_map(|address| Some((address, Mac::derived(Path::ipv4_of(address)?))));
        let balanced = self.open_path(&id, neighbours).and_then(|()| {
            let Some(mut table) = self.visitors.table.take() else {
                return Ok(());
            };
            table.balance(self.table.nft(), &backends)?;
            self.visitors.table = Some(table);
            Ok(())
        });
        let is_open = balanced.map_err(warn).is_ok();
        let ports = backends.iter().flat_map(|it| &it.ports);
        self.ports.set_direct_ingress(ports.filter(|_| is_open));
    }

    /// Sets up the paths again, after networks have changed or another program has removed rules.
    pub(crate) fn reopen_visitor_paths(&mut self) {
        if self.visitors.is_any_open() {
            self.visitors.table = None;
            self.visitors.links.retain(|id, _| self.networks.contains_key(id));
            for id in Vec::from_iter(self.visitors.links.keys().cloned()) {
                self.visitors
                    .links
                    .entry(id.clone())
                    .and_modify(|link| link.index = None);
                self.open_path(&id, []).unwrap_or_else(warn);
            }
            if !self.visitors.is_any_open() {
                self.close_visitor_paths()
                    .or_warn("close the paths of IPv6 visitors");
            }
        }
        self.balance_visitors();
    }

    /// Also closes those of an earlier process.
    pub(crate) fn close_visitor_paths(&mut self) -> Result<()> {
        self.visitors = VisitorPaths::default();
        let Some(links) = VisitorTable::links(self.table.nft())? else {
            return Ok(());
        };
        let has_ipv6 = |name: &String| {
            let mut interfaces = self
                .networks
                .values()
                .filter_map(|n| n.host_interface(Family::V6));
            interfaces.any(|it| it.name == *name)
        };
        for name in links.iter().filter(|name| !has_ipv6(name)) {
            sysctl::disable_ipv6(&self.netns, name)?;
        }
        self.route_ingress();
        self.links.delete_local_default(VISITOR_TABLE)?;
        VisitorTable::clear(self.table.nft())
    }

    fn visitor_backends(&self) -> Vec<IngressTargets> {
        let networks = self.ingress().filter(|n| can_be_path(n));
        let on_path = |address: IpAddr| match address {
            IpAddr::V4(address) => Some(Path::Ingress.address(address).into()),
            IpAddr::V6(_) => None,
        };
        let networks = networks.filter(|n| n.ports().any(|port| port.ipv6_backends));
        let all = networks.flat_map(|n| n.ingress_backends(&self.silent_nodes));
        let for_proxy = |port: IngressPort| IngressPort {
            address6: port.address.map(|address| Path::Ingress.address(address)),
            ..port
        };
        let all = all.map(|IngressTargets { ports, targets, .. }| IngressTargets {
            family: Family::V6,
            ports: ports
                .into_iter()
                .filter(|port| port.ipv6_backends)
                .map(for_proxy)
                .collect(),
            targets: targets.filter_map(on_path),
        });
        // Without backends, IPv4 holds or refuses the connection.
        all.filter(|it| !it.ports.is_empty() && !it.targets.groups.is_empty())
            .collect()
    }

    /// Sets up what is missing of a network's path, and of these neighbours on it.
    fn open_path(&mut self, id: &str, neighbours: impl IntoIterator<Item = (IpAddr, Mac)>) -> Result<()> {
        if !self.visitors.links.contains_key(id) {
            self.visitors
                .links
                .insert(id.to_owned(), HostLink::of(&self.networks[id]));
            self.visitors.table = None;
        }
        if self.visitors.table.is_none() {
            let (backends, names) = (
                self.visitor_backends(),
                self.visitors.links.values().map(|it| &it.name),
            );
            self.visitors.table = Some(VisitorTable::write(self.table.nft(), names, &backends)?);
            self.route_ingress();
        }
        let link = self.visitors.links.get_mut(id).expect("was just added");
        let mut missing = Vec::from_iter(neighbours);
        missing.retain(|(address, mac)| link.neighbours.insert(*address, *mac) != Some(*mac));
        let index = match link.index.take() {
            Some(index) => index,
            None => {
                let index = self.links.index(&link.name)?;
                let subnet = (
                    link.path.address(link.subnet.network).into(),
                    96 + link.subnet.prefix,
                );
                sysctl::enable_ipv6_without_address(&self.netns, &link.name)?;
                self.links.add_local_default(VISITOR_TABLE)?;
                self.links
                    .add_ip_route(Some(subnet), None, index, Some(VISITOR_TABLE))?;
                missing = Vec::from_iter(link.neighbours.clone());
                index
            }
        };
        for (address, mac) in missing {
            self.links.set_neighbour(index, address, mac)?;
        }
        link.index = Some(index);
        Ok(())
    }
}

impl HostLink {
    fn of(network: &Network) -> Self {
        let (path, subnet) = match network.record.spec.is_ingress() {
            // With the loopback addresses, at which the proxy finds the balancer.
            true => (Path::Ingress, Subnet::new(Ipv4Addr::UNSPECIFIED, 0)),
            false => (Path::Bridge, network.record.spec.subnet()),
        };
        Self {
            path,
            name: network
                .host_interface(Family::V4)
                .map(|it| it.name)
                .unwrap_or_default(),
            subnet,
            index: None,
            neighbours: BTreeMap::new(),
        }
    }
}

fn can_be_path(network: &Network) -> bool {
    !network.record.spec.has(Family::V6) && network.mtu(|| IPV6_MIN_MTU) >= IPV6_MIN_MTU
}

fn link_of(endpoint: &Endpoint, network: &Network) -> Option<VisitorLink> {
    let (path, senders, ports): (_, _, Vec<_>) = match &network.record.spec {
        Spec::Overlay(overlay) if overlay.ingress => {
            let ports = network
                .record
                .balancers
                .values()
                .flat_map(|it| it.port_targets(None));
            let ports = ports.map(|port| (port.protocol, port.target));
            (Path::Ingress, network.nodes(), ports.collect())
        }
        Spec::Bridge(bridge) if !endpoint.published.is_empty() => {
            let ports = endpoint
                .published
                .iter()
                .map(|port| (port.protocol, port.container_port));
            (Path::Bridge, vec![bridge.gateway], ports.collect())
        }
        _ => return None,
    };
    let udp = ports
        .into_iter()
        .filter(|(protocol, _)| *protocol == Protocol::Udp);
    Some(VisitorLink {
        path,
        network_id: endpoint.network_id.clone(),
        ifname: endpoint.ifname.clone(),
        address: path.address(endpoint.address).into(),
        senders,
        udp_ports: udp.map(|(_, port)| port).collect(),
    })
}

fn warn(error: crate::Error) {
    tracing::warn!(%error, "a container cannot see the addresses of IPv6 visitors");
}
