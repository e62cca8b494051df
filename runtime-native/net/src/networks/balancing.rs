//! Turns a network's load balancers into the targets that this node uses.

use crate::networks::network::Network;
use crate::tables::ingress_balancer::IngressTargets;
use crate::tables::nft_balancer::can_be_sticky;
use crate::tables::targets::{Group, Targets, seed_of};
use crate::tables::vip_rules::{Vip, VipTargets};
use crate::types::balancer::{Backend, BackendGroup, Balancer, Method};
use crate::types::model::{IngressPort, Protocol};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;

/// With up to so many published ports, each has its own turns: a client that alternates between two ports reaches all backends on
/// both. More are ranges, which share their chain and slots.
const MAX_SEPARATE_PORTS: usize = 8;

impl Network {
    /// Call when the peers have changed. Returns whether the rank has, and with it the targets of all balancers.
    pub(crate) fn update_rank(&mut self) -> bool {
        let nodes = self.record.peers.values().map(|peer| peer.vtep);
        let rank = BTreeSet::from_iter(nodes.filter(|node| *node < self.here)).len();
        std::mem::replace(&mut self.rank, rank) != rank
    }

    /// The virtual addresses, without backends on the `silent` nodes (by data-path address).
    pub(crate) fn vips(&self, silent: &BTreeSet<Ipv4Addr>) -> Vec<Vip> {
        let all = self.record.balancers.values();
        all.filter_map(|balancer| self.vip_of(balancer, silent)).collect()
    }

    /// The virtual addresses that the sandbox with this address translates itself.
    pub(crate) fn vips_of(&self, own: Ipv4Addr, silent: &BTreeSet<Ipv4Addr>) -> Vec<Vip> {
        let shared = self.shares_balancer();
        let all = self.record.balancers.values();
        all.filter(|balancer| !shared || balancer.has_backend(own))
            .filter_map(|balancer| self.vip_of(balancer, silent))
            .collect()
    }

    pub(crate) fn vip_of(&self, balancer: &Balancer, silent: &BTreeSet<Ipv4Addr>) -> Option<Vip> {
        let vip = balancer.vip?;
        let narrow = |targets| self.narrowed(targets, balancer.method, silent);
        let pools = balancer.pools.iter().filter(|pool| !pool.tcp_ports.is_empty());
        let tcp_ports = pools.map(|pool| {
            let targets = targets_of(balancer, pool.groups.iter().map(|group| &group.backends));
            (pool.tcp_ports.clone(), narrow(targets))
        });
        let targets = VipTargets {
            tcp_ports: tcp_ports.collect(),
            other: narrow(other_ports(balancer)),
        };
        Some((vip, Some(targets)))
    }

    /// The published ports and their backends, for each family.
    pub(crate) fn ingress_backends(&self, silent: &BTreeSet<Ipv4Addr>) -> Vec<IngressTargets> {
        let (spec, mut all) = (&self.record.spec, Vec::new());
        for balancer in self.record.balancers.values() {
            for (ports, targets) in published_ports(balancer) {
                let targets = self.narrowed(targets, balancer.method, silent);
                all.extend(spec.families().map(|family| IngressTargets {
                    family,
                    ports: ports.clone(),
                    targets: targets.filter_map(|address| spec.address(family, address)),
                }));
            }
        }
        all
    }

    /// Leaves out the backends that this node avoids, as long as there are others.
    fn narrowed(
        &self,
        all: Targets<Ipv4Addr>,
        method: Method,
        silent: &BTreeSet<Ipv4Addr>,
    ) -> Targets<Ipv4Addr> {
        // This node's own containers need not be among the peers.
        let node_of = |address| {
            self.record
                .peers
                .get(&address)
                .map_or(self.here, |peer| peer.vtep)
        };
        let mut targets = all;
        if !silent.is_empty() {
            targets = preferring(targets, |address| !silent.contains(&node_of(address)));
        }
        if method == Method::Local {
            targets = preferring(targets, |address| node_of(address) == self.here);
        }
        // Nodes begin at different backends. Otherwise the first would get all connections of clients that open only one.
        for group in &mut targets.groups {
            let first = self.rank % group.backends.len();
            group.backends.rotate_left(first);
        }
        targets
    }
}

fn preferring(all: Targets<Ipv4Addr>, is_preferred: impl Fn(Ipv4Addr) -> bool) -> Targets<Ipv4Addr> {
    let preferred = all.filter_map(|address| is_preferred(address).then_some(address));
    if preferred.groups.is_empty() {
        all
    } else {
        preferred
    }
}

/// A group for each list, whose ports stay as they are.
fn targets_of<'a>(
    balancer: &Balancer,
    lists: impl IntoIterator<Item = &'a Vec<Backend>>,
) -> Targets<Ipv4Addr> {
    let sticky = balancer.method == Method::Sticky && can_be_sticky();
    let member = |Backend { address, replica, .. }: &Backend| match replica {
        _ if !sticky => (*address, 0),
        Some(name) => (*address, seed_of(name.as_bytes())),
        None => (*address, seed_of(&address.octets())),
    };
    let group = |backends: &Vec<Backend>| Group {
        backends: backends.iter().map(member).collect(),
        ports: BTreeMap::new(),
    };
    Targets {
        groups: lists
            .into_iter()
            .filter(|list| !list.is_empty())
            .map(group)
            .collect(),
        sticky,
        hold: balancer.hold,
    }
}

/// The backends of those ports of the virtual address that no pool names.
fn other_ports(balancer: &Balancer) -> Targets<Ipv4Addr> {
    let mut pools = balancer.pools.iter();
    match pools.find(|pool| pool.published.is_empty() && pool.tcp_ports.is_empty()) {
        Some(pool) => targets_of(balancer, pool.groups.iter().map(|group| &group.backends)),
        None => targets_of(balancer, [&balancer.backends]),
    }
}

/// The published ports, grouped by the chain that they share. Those of one chain have the same protocol and address.
fn published_ports(balancer: &Balancer) -> Vec<(Vec<IngressPort>, Targets<Ipv4Addr>)> {
    // By a port's position: its pool, and its position there.
    let mut pooled = HashMap::new();
    for (n, pool) in balancer.pools.iter().enumerate() {
        pooled.extend(
            pool.published
                .iter()
                .enumerate()
                .map(|(at, port)| (*port, (n, at))),
        );
    }
    let is_separate = balancer.ports.len() <= MAX_SEPARATE_PORTS && balancer.method != Method::Sticky;
    let mut chains: BTreeMap<_, Vec<(IngressPort, usize)>> = BTreeMap::new();
    for (position, port) in balancer.ports.iter().enumerate() {
        let (pool, at) = pooled.get(&position).copied().unzip();
        let chain = (pool, port.protocol, port.address, is_separate.then_some(position));
        chains.entry(chain).or_default().push((*port, at.unwrap_or(0)));
    }
    let mut all = Vec::new();
    for ((pool, ..), ports) in chains {
        let groups: Vec<(&Vec<Backend>, Option<&BackendGroup>)> = match pool {
            Some(n) => Vec::from_iter(balancer.pools[n].groups.iter().map(|g| (&g.backends, Some(g)))),
            None => vec![(&balancer.backends, None)],
        };
        let mut targets = targets_of(balancer, groups.iter().map(|(backends, _)| *backends));
        let filled = groups.iter().filter(|(backends, _)| !backends.is_empty());
        for (group, (_, given)) in targets.groups.iter_mut().zip(filled) {
            let target = |at: usize| given.and_then(|given| given.target_ports.get(at)).copied();
            let pairs = ports
                .iter()
                .map(|(port, at)| (port.published, target(*at).unwrap_or(port.target)));
            group.ports = pairs.collect();
        }
        all.push((ports.into_iter().map(|(port, _)| port).collect(), targets));
    }
    all
}

/// The backends whose UDP flows must move: they have left a port that still has backends, or their target has changed.
pub(crate) fn withdrawn_from_udp(old: &Balancer, new: &Balancer, is_ingress: bool) -> BTreeSet<Ipv4Addr> {
    let udp_targets = |balancer: &Balancer| -> Vec<_> {
        if !is_ingress {
            return Vec::from_iter(balancer.vip.map(|_| other_ports(balancer)));
        }
        let published = published_ports(balancer).into_iter();
        let udp = published.filter(|(ports, _)| ports.iter().all(|port| port.protocol == Protocol::Udp));
        udp.map(|(_, targets)| targets).collect()
    };
    let (before, after, mut withdrawn) = (udp_targets(old), udp_targets(new), BTreeSet::new());
    for was in before.iter().flat_map(|targets| &targets.groups) {
        let shares_a_port =
            |group: &Group<_>| !is_ingress || group.ports.keys().any(|p| was.ports.contains_key(p));
        let agrees = |group: &&Group<_>| {
            let mut ports = group.ports.iter();
            ports.all(|(port, target)| was.ports.get(port).is_none_or(|old| old == target))
        };
        for now in after.iter().filter(|now| now.groups.iter().any(shares_a_port)) {
            let kept: BTreeSet<_> = now
                .groups
                .iter()
                .filter(agrees)
                .flat_map(Group::addresses)
                .collect();
            withdrawn.extend(was.addresses().filter(|address| !kept.contains(address)));
        }
    }
    withdrawn
}
