//! How the node reaches the ingress network without having its subnet: the node's own network may use the same addresses.
//! The node has no address there, and the route is in a table of its own, which only marked packets and probes use.

use crate::kernel::host_routes::{INGRESS_TABLE, VISITOR_TABLE};
use crate::kernel::link::Links;
use crate::kernel::netlink::Message;
use crate::kernel::netlink::replies::attribute;
use crate::types::address::{Family, Subnet};
use crate::types::error::{Context, Result};
use crate::types::visitor::PATHS;
use netlink_packet_route::RouteNetlinkMessage::{DelRule, NewRule};
use netlink_packet_route::route::RouteProtocol;
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use std::net::{IpAddr, Ipv4Addr};

/// The bit in the marks of connections to published ports of the cluster, and of their packets.
pub(crate) const MARK: u32 = 0x1000;
/// Stands for the node's ingress address in probes, which the kernel only sends and answers with an address that it has.
pub(crate) const PROBE_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 47, 89, 1);
const LOCAL: u32 = libc::RT_TABLE_LOCAL as u32;

/// That of the kernel's rule for the main table.
const MAIN_PRIORITY: u32 = 32766;

/// The node's interface on the ingress network, for one version of IP.
#[derive(Clone)]
pub(crate) struct HostIngress {
    pub(crate) name: String,
    /// The address by which tasks and other nodes know this node.
    pub(crate) address: IpAddr,
    /// The subnet.
    pub(crate) network: IpAddr,
    pub(crate) prefix: u8,
    pub(crate) second_subnet: Option<Subnet>,
    /// The IPv4 subnet, which limits the number of addresses.
    pub(crate) pool: Subnet,
}

/// The kinds of policy rules, in the order in which they can be deleted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Marked,
    Probes,
    /// The proxy's packets on the paths of IPv6 visitors, and the replies.
    ToPaths,
    FromPaths,
    /// Answers from the ingress network have the mark too, so that they pass the reverse-path filter, but they skip the table.
    SkipFrom(String),
    /// The kernel's rule for the node's own addresses.
    Local,
    /// Where the skipping ends.
    GoOn,
    Foreign,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Rule {
    kind: Kind,
    priority: u32,
}

/// Sets the node's policy rules and routes for these interfaces, and removes those of others. `is_shared`: a task or node on the
/// ingress network has an address that this node has too. `has_paths`: there are paths of IPv6 visitors.
pub(crate) fn update(
    links: &mut Links,
    family: Family,
    interfaces: &[HostIngress],
    is_shared: bool,
    has_paths: bool,
) -> Result<()> {
    for interface in interfaces {
        let index = links.index(&interface.name)?;
        let second = interface.second_subnet.map(|it| (it.network.into(), it.prefix));
        for subnet in [(interface.network, interface.prefix)].into_iter().chain(second) {
            links.add_ip_route(Some(subnet), None, index, Some(INGRESS_TABLE))?;
        }
    }
    let (foreign, mut present): (Vec<_>, Vec<_>) = rules(links, family)?
        .into_iter()
        .partition(|rule| rule.kind == Kind::Foreign);
    // Right before those of other programs, such as a VPN, which may take all packets. A rule that is added without a priority
    // gets the one before these, so there must be room.
    let next = foreign
        .iter()
        .map(|rule| rule.priority)
        .filter(|priority| *priority > 0)
        .min();
    let last = next.unwrap_or(MAIN_PRIORITY).max(4) - 1;
    let rule = |kind, priority| Rule { kind, priority };
    let mut wanted = Vec::new();
    if !interfaces.is_empty() {
        wanted.push(rule(Kind::GoOn, last));
        wanted.extend(
            interfaces
                .iter()
                .map(|i| rule(Kind::SkipFrom(i.name.clone()), last - 2)),
        );
        wanted.push(rule(Kind::Marked, last - 1));
        wanted.extend((family == Family::V4).then(|| rule(Kind::Probes, last - 1)));
    }
    if has_paths && family == Family::V6 {
        wanted.extend([Kind::ToPaths, Kind::FromPaths].map(|kind| rule(kind, last - 1)));
    }
    if present.iter().any(|rule| rule.kind == Kind::Local) {
        wanted.push(rule(Kind::Local, if is_shared { last } else { 0 }));
    }
    let mut send = |message| {
        links
            .socket
            .request(message)
            .context(|| "change the routing rules of the ingress network".into())
    };
    for rule in wanted.iter().filter(|rule| !present.contains(rule)) {
        send(Message::route(NewRule(rule.message(family)), libc::NLM_F_CREATE))?;
    }
    present.sort();
    for rule in present.iter().filter(|rule| !wanted.contains(rule)) {
        send(Message::route(DelRule(rule.message(family)), 0))?;
    }
    Ok(())
}

impl Rule {
    fn message(&self, family: Family) -> RuleMessage {
        use RuleAttribute::{Destination, FwMark, FwMask, Goto, Iifname, Priority, Protocol, Source, Table};
        let mut rule = RuleMessage::default();
        rule.header.family = family.number().into();
        (rule.header.src_len, rule.header.dst_len) = match self.kind {
            Kind::Probes => (32, 0),
            Kind::FromPaths => (PATHS.1, 0),
            Kind::ToPaths => (0, PATHS.1),
            _ => (0, 0),
        };
        rule.header.action = match self.kind {
            Kind::SkipFrom(_) => RuleAction::Goto,
            Kind::GoOn => RuleAction::Nop,
            _ => RuleAction::ToTable,
        };
        // systemd-networkd deletes all rules that it does not know, except those of the kernel.
        rule.attributes = vec![Priority(self.priority), Protocol(RouteProtocol::Kernel)];
        rule.attributes.extend(match &self.kind {
            Kind::SkipFrom(name) => vec![Iifname(name.clone()), Goto(self.priority + 2)],
            Kind::Marked => vec![FwMark(MARK), FwMask(MARK), Table(INGRESS_TABLE)],
            Kind::Probes => vec![Source(PROBE_ADDRESS.into()), Table(INGRESS_TABLE)],
            Kind::ToPaths => vec![Destination(PATHS.0.into()), Table(VISITOR_TABLE)],
            Kind::FromPaths => vec![Source(PATHS.0.into()), Table(VISITOR_TABLE)],
            Kind::Local => vec![Table(LOCAL)],
            Kind::GoOn | Kind::Foreign => Vec::new(),
        });
        rule
    }

    fn parse(message: RuleMessage) -> Self {
        let RuleMessage {
            header, attributes, ..
        } = message;
        let table = attribute!(attributes, RuleAttribute::Table).copied();
        let kind = match (
            header.action,
            table,
            attribute!(attributes, RuleAttribute::Iifname),
        ) {
            _ if !attributes.contains(&RuleAttribute::Protocol(RouteProtocol::Kernel)) => Kind::Foreign,
            (RuleAction::Goto, _, Some(name)) if name.starts_with("ci") => Kind::SkipFrom(name.clone()),
            (RuleAction::ToTable, Some(INGRESS_TABLE), _) if header.src_len == 0 => Kind::Marked,
            (RuleAction::ToTable, Some(INGRESS_TABLE), _) => Kind::Probes,
            (RuleAction::ToTable, Some(VISITOR_TABLE), _) if header.src_len == 0 => Kind::ToPaths,
            (RuleAction::ToTable, Some(VISITOR_TABLE), _) => Kind::FromPaths,
            (RuleAction::ToTable, Some(LOCAL), None) => Kind::Local,
            (RuleAction::Nop, ..) => Kind::GoOn,
            _ => Kind::Foreign,
        };
        let priority = *attribute!(attributes, RuleAttribute::Priority).unwrap_or(&0);
        Self { kind, priority }
    }
}

fn rules(links: &mut Links, family: Family) -> Result<Vec<Rule>> {
    let mut rules: Vec<_> = links.rules(family)?.into_iter().map(Rule::parse).collect();
    // If another program has moved the rule for the node's own addresses, it stays there.
    let own: Vec<_> = rules
        .iter()
        .filter(|rule| rule.kind == Kind::GoOn)
        .map(|rule| rule.priority)
        .chain([0])
        .collect();
    for rule in rules
        .iter_mut()
        .filter(|rule| rule.kind == Kind::Local && !own.contains(&rule.priority))
    {
        rule.kind = Kind::Foreign;
    }
    Ok(rules)
}
