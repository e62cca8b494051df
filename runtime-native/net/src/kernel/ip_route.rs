//! Addresses, routes, policy rules and neighbours of a namespace.

use crate::kernel::link::Links;
use crate::kernel::netlink::Message;
use crate::kernel::netlink::replies::{self, attribute};
use crate::types::address::{Family, Mac, Subnet};
use crate::types::error::{Context, Result};
use netlink_packet_route::RouteNetlinkMessage::{
    DelNeighbour, DelRoute, DelRule, GetAddress, GetRule, NewAddress, NewNeighbour, NewRoute, NewRule,
};
use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage, AddressScope};
use netlink_packet_route::neighbour::{NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState};
use netlink_packet_route::route::{
    RouteAttribute, RouteFlags, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage, RulePortRange};
use netlink_packet_route::{AddressFamily, IpProtocol};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const REPLACE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
/// Priorities of rules: that of the local table has 0, that of the main table 32766.
/// The first precedes those that VPN clients choose, such as 98 to 101 of gluetun.
const BEFORE_OTHERS: u32 = 90;
const AFTER_MAIN: u32 = 40000;

/// The packets of a policy rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Selector {
    /// Those with this mark.
    Mark(u32),
    /// UDP from this port, if the main table has no route.
    UnroutedUdp(u16),
}

impl Links {
    /// Adds an address to a link.
    pub fn add_address(&mut self, index: u32, address: IpAddr, prefix: u8) -> Result<()> {
        let mut new = local_address(index, address, prefix);
        // Nobody else has the address, so it can be used without a search for duplicates.
        new.header.flags.set(AddressHeaderFlags::Nodad, address.is_ipv6());
        if address.is_loopback() {
            new.header.scope = AddressScope::Host;
        }
        new.attributes.push(AddressAttribute::Address(address));
        if let (IpAddr::V4(v4), true) = (address, prefix < 31) {
            new.attributes
                .push(AddressAttribute::Broadcast(Subnet::new(v4, prefix).broadcast()));
        }
        let m = Message::route(NewAddress(new), REPLACE);
        self.socket
            .request(m)
            .context(|| format!("add the address {address}/{prefix} to link {index}"))
    }

    /// Adds or replaces a route: `destination` is an address and a prefix length, none for the default route.
    pub fn add_ip_route(
        &mut self,
        destination: Option<(IpAddr, u8)>,
        gateway: Option<IpAddr>,
        index: u32,
        table: Option<u32>,
    ) -> Result<()> {
        let of = destination
            .map(|d| d.0)
            .or(gateway)
            .unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let mut route = route(family(of), destination, index);
        (route.header.protocol, route.header.kind) = (RouteProtocol::Static, RouteType::Unicast);
        match gateway {
            Some(gateway) => {
                route.attributes.push(RouteAttribute::Gateway(gateway.into()));
                route.header.flags.set(RouteFlags::Onlink, table.is_some());
            }
            None => route.header.scope = RouteScope::Link,
        }
        route.attributes.extend(table.map(RouteAttribute::Table));
        let m = Message::route(NewRoute(route), REPLACE);
        self.socket
            .request(m)
            .context(|| format!("add a route by link {index}"))
    }

    /// Delivers packets from a link whose destination was translated back to `::1`, like `route_localnet` of IPv4. The kernel still
    /// drops those that arrive with this destination.
    pub(crate) fn accept_ipv6_loopback(&mut self, index: u32) -> Result<()> {
        let mut route = route(
            AddressFamily::Inet6,
            Some((Ipv6Addr::LOCALHOST.into(), 128)),
            index,
        );
        (route.header.table, route.header.scope) = (libc::RT_TABLE_LOCAL, RouteScope::Host);
        (route.header.protocol, route.header.kind) = (RouteProtocol::Static, RouteType::Local);
        let m = Message::route(NewRoute(route), libc::NLM_F_CREATE);
        self.socket
            .request(m)
            .context(|| format!("add a route to ::1 from link {index}"))
    }

    /// Makes a table deliver all IPv6 packets for which it has no other route to this namespace.
    pub(crate) fn add_local_default(&mut self, table: u32) -> Result<()> {
        let m = Message::route(NewRoute(local_default(table)), REPLACE);
        self.socket
            .request(m)
            .context(|| format!("add a local route to table {table}"))
    }

    /// Undoes [`Links::add_local_default`]; a missing route is no error.
    pub(crate) fn delete_local_default(&mut self, table: u32) -> Result<()> {
        match self
            .socket
            .request(Message::route(DelRoute(local_default(table)), 0))
        {
            Err(e) if e.raw_os_error() == Some(libc::ESRCH) => Ok(()),
            done => done.context(|| format!("delete the local route of table {table}")),
        }
    }

    /// Routes the selected packets by `table`; an existing rule is no error.
    pub(crate) fn add_rule(&mut self, family: Family, selector: Selector, table: u32) -> Result<()> {
        let priority = match selector {
            Selector::Mark(_) => BEFORE_OTHERS,
            Selector::UnroutedUdp(_) => AFTER_MAIN,
        };
        self.add_rule_at(priority, family, selector, table)
    }

    fn add_rule_at(&mut self, priority: u32, family: Family, selector: Selector, table: u32) -> Result<()> {
        let mut rule = rule(family, selector, Some(priority));
        rule.attributes.push(RuleAttribute::Table(table));
        let m = Message::route(NewRule(rule), libc::NLM_F_CREATE | libc::NLM_F_EXCL);
        match self.socket.request(m) {
            Err(e) if e.raw_os_error() == Some(libc::EEXIST) => Ok(()),
            done => done.context(|| format!("add the routing rule for {selector:?}")),
        }
    }

    /// Deletes a rule of [`Links::add_rule`]; a missing one is no error.
    pub(crate) fn delete_rule(&mut self, family: Family, selector: Selector) -> Result<()> {
        let m = Message::route(DelRule(rule(family, selector, None)), 0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the routing rule for {selector:?}"))
    }

    /// The policy rules of one family, in their order.
    pub(crate) fn rules(&mut self, family: Family) -> Result<Vec<RuleMessage>> {
        let mut request = RuleMessage::default();
        request.header.family = family.number().into();
        let found = self.socket.query(Message::route(GetRule(request), 0), true);
        let found = found.context(|| "list the routing rules".into())?;
        Ok(found
            .iter()
            .filter_map(|(_, payload)| replies::rule(payload))
            .collect())
    }

    /// Keeps the rules that route these marks by the table of the same number ahead of other programs' rules. No fixed priority
    /// does that: a rule that is added without one, as by wg-quick, gets the one before the first.
    pub(crate) fn keep_marks_first(&mut self, family: Family, marks: &BTreeSet<u32>) -> Result<()> {
        let (mut own, mut wanted) = (Vec::new(), BEFORE_OTHERS);
        for RuleMessage { attributes, .. } in self.rules(family)? {
            let Some(&priority) = attribute!(attributes, RuleAttribute::Priority) else {
                continue;
            };
            let table = attribute!(attributes, RuleAttribute::Table).copied();
            match attribute!(attributes, RuleAttribute::FwMark) {
                Some(mark) if table == Some(*mark) && marks.contains(mark) => own.push((*mark, priority)),
                // Arriving packets have the marks too, so the rule for local addresses must stay ahead.
                _ if table == Some(libc::RT_TABLE_LOCAL.into()) => return Ok(()),
                _ => wanted = wanted.min(priority.max(2) - 1),
            }
        }
        for (mark, priority) in own.into_iter().filter(|(_, priority)| *priority != wanted) {
            self.add_rule_at(wanted, family, Selector::Mark(mark), mark)?;
            let m = Message::route(DelRule(rule(family, Selector::Mark(mark), Some(priority))), 0);
            ignore_missing(self.socket.request(m)).context(|| "move a routing rule".into())?;
        }
        Ok(())
    }

    /// Adds or replaces a permanent neighbour entry: `address` is at `mac` behind the link.
    pub fn set_neighbour(&mut self, index: u32, address: IpAddr, mac: Mac) -> Result<()> {
        let mut entry = neighbour(index, address);
        entry.header.state = NeighbourState::Permanent;
        entry
            .attributes
            .push(NeighbourAttribute::LinkLayerAddress(mac.0.into()));
        let m = Message::route(NewNeighbour(entry), REPLACE);
        self.socket
            .request(m)
            .context(|| format!("set the neighbour {address}"))
    }

    /// Deletes a neighbour entry; a missing one is no error.
    pub fn delete_neighbour(&mut self, index: u32, address: IpAddr) -> Result<()> {
        let m = Message::route(DelNeighbour(neighbour(index, address)), 0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the neighbour {address}"))
    }

    /// Adds or replaces a VXLAN forwarding entry: frames to `mac` are sent to the node at `vtep`.
    pub fn set_vxlan_fdb_entry(&mut self, index: u32, mac: Mac, vtep: Ipv4Addr) -> Result<()> {
        let mut entry = fdb_entry(index, mac, NeighbourFlags::Own);
        entry.header.state = NeighbourState::Other(libc::NUD_PERMANENT | libc::NUD_NOARP);
        entry
            .attributes
            .push(NeighbourAttribute::Destination(vtep.into()));
        let m = Message::route(NewNeighbour(entry), REPLACE);
        self.socket
            .request(m)
            .context(|| format!("forward {mac} to {vtep}"))
    }

    /// Deletes a VXLAN forwarding entry; a missing one is no error.
    pub fn delete_vxlan_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let m = Message::route(DelNeighbour(fdb_entry(index, mac, NeighbourFlags::Own)), 0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the forwarding entry of {mac}"))
    }

    /// Adds a bridge forwarding entry: `mac` is behind the port `index`. The entry changes when the bridge learns
    /// another port.
    pub fn set_bridge_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let mut entry = fdb_entry(index, mac, NeighbourFlags::Controller);
        entry.header.state = NeighbourState::Noarp;
        let m = Message::route(NewNeighbour(entry), REPLACE);
        self.socket.request(m).context(|| format!("bridge {mac}"))
    }

    /// Deletes a bridge forwarding entry; a missing one is no error.
    pub fn delete_bridge_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let m = Message::route(DelNeighbour(fdb_entry(index, mac, NeighbourFlags::Controller)), 0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the bridge entry of {mac}"))
    }

    /// The IPv4 addresses of the namespace: link index, address, prefix length.
    pub fn addresses(&mut self) -> Result<Vec<(u32, Ipv4Addr, u8)>> {
        let all = self.addresses_of(Family::V4)?.into_iter();
        Ok(all
            .filter_map(|(index, address, prefix)| match address {
                IpAddr::V4(address) => Some((index, address, prefix)),
                IpAddr::V6(_) => None,
            })
            .collect())
    }

    /// The same for either family.
    pub(crate) fn addresses_of(&mut self, family: Family) -> Result<Vec<(u32, IpAddr, u8)>> {
        let mut request = AddressMessage::default();
        request.header.family = family.number().into();
        let found = self.socket.query(Message::route(GetAddress(request), 0), true);
        let parse = |(_, payload): (u16, Vec<u8>)| {
            let found = replies::address(&payload)?;
            let address = attribute!(found.attributes, AddressAttribute::Local)
                .or(attribute!(found.attributes, AddressAttribute::Address))?;
            // A kernel without IPv6 answers with the addresses of all families.
            (Family::of(*address) == family).then_some((
                found.header.index,
                *address,
                found.header.prefix_len,
            ))
        };
        let found = found.context(|| "list the addresses".into())?;
        Ok(found.into_iter().filter_map(parse).collect())
    }
}

fn local_address(index: u32, address: IpAddr, prefix: u8) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = family(address);
    (message.header.index, message.header.prefix_len) = (index, prefix);
    message.attributes.push(AddressAttribute::Local(address));
    message
}

/// A route of the main table.
fn route(family: AddressFamily, destination: Option<(IpAddr, u8)>, index: u32) -> RouteMessage {
    let mut route = RouteMessage::default();
    (route.header.address_family, route.header.table) = (family, libc::RT_TABLE_MAIN);
    if let Some((address, prefix)) = destination {
        route.header.destination_prefix_length = prefix;
        route.attributes.push(RouteAttribute::Destination(address.into()));
    }
    route.attributes.push(RouteAttribute::Oif(index));
    route
}

fn local_default(table: u32) -> RouteMessage {
    const LOOPBACK: u32 = 1;
    let mut route = route(AddressFamily::Inet6, None, LOOPBACK);
    (route.header.protocol, route.header.kind) = (RouteProtocol::Static, RouteType::Local);
    route.attributes.push(RouteAttribute::Table(table));
    route
}

fn rule(family: Family, selector: Selector, priority: Option<u32>) -> RuleMessage {
    let mut rule = RuleMessage::default();
    (rule.header.family, rule.header.action) = (family.number().into(), RuleAction::ToTable);
    rule.attributes = match selector {
        Selector::Mark(mark) => vec![RuleAttribute::FwMark(mark)],
        Selector::UnroutedUdp(port) => vec![
            RuleAttribute::IpProtocol(IpProtocol::Udp),
            RuleAttribute::SourcePortRange(RulePortRange {
                start: port,
                end: port,
            }),
        ],
    };
    rule.attributes.extend(priority.map(RuleAttribute::Priority));
    rule
}

fn neighbour(index: u32, address: IpAddr) -> NeighbourMessage {
    let mut entry = NeighbourMessage::default();
    (entry.header.family, entry.header.ifindex) = (family(address), index);
    entry.attributes = vec![NeighbourAttribute::Destination(address.into())];
    entry
}

fn fdb_entry(index: u32, mac: Mac, flags: NeighbourFlags) -> NeighbourMessage {
    let mut entry = NeighbourMessage::default();
    (entry.header.family, entry.header.ifindex, entry.header.flags) = (AddressFamily::Bridge, index, flags);
    entry.attributes = vec![NeighbourAttribute::LinkLayerAddress(mac.0.into())];
    entry
}

fn ignore_missing(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(e) if e.raw_os_error() == Some(libc::ENOENT) => Ok(()),
        other => other,
    }
}

fn family(address: IpAddr) -> AddressFamily {
    Family::of(address).number().into()
}
