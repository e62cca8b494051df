//! Adapts the interface and the tracked connections of an earlier release, which routed to the ingress network by the main table.

use crate::ingress::routes::{HostIngress, MARK, PROBE_ADDRESS};
use crate::kernel::conntrack::{
    DELETE, GET, IP_DESTINATION, IP_SOURCE, STATUS, TUPLE_ORIGINAL, TUPLE_REPLY, address, protocol,
};
use crate::kernel::link::Links;
use crate::kernel::netlink::{Attributes, Message, Socket};
use crate::kernel::netns::Netns;
use crate::kernel::nft::ct;
use crate::kernel::sysctl;
use crate::types::address::{Family, Prefix};
use crate::types::error::{Context, Result};
use std::net::IpAddr;

const CHANGE: u16 = 1 << 8;
const CT_MARK: u16 = 8;
const CT_MARK_MASK: u16 = 21;

/// Whether there are connections that were masqueraded with the node's ingress address.
enum Masqueraded {
    Some,
    None,
}

/// Marks the connections to published ports, and forgets the probes of other nodes, whose next ones are translated.
fn mark_ingress_connections(host: &Netns, interface: &HostIngress) -> Result<Masqueraded> {
    let what = || "mark the connections to published ports".into();
    let mut socket = host
        .run(|| Socket::open(libc::NETLINK_NETFILTER))?
        .context(what)?;
    let (node, subnet) = (
        Some(interface.address),
        Prefix::new(interface.network, interface.prefix),
    );
    let family = [Family::of(interface.address).number(), 0, 0, 0];
    let (mut changes, mut masqueraded) = (Vec::new(), Masqueraded::None);
    let mut change_of = |payload: &[u8]| {
        let entry = Attributes::parse(payload.get(4..)?);
        let (original, reply) = (entry.get(TUPLE_ORIGINAL)?, entry.get(TUPLE_REPLY)?);
        let about = |kind| {
            let mut m = Message::new(kind, 0, &family);
            m.nested(TUPLE_REPLY, |m| {
                m.raw(reply);
            });
            m
        };
        if i32::from(protocol(original)?) == libc::IPPROTO_ICMP {
            return (address(original, IP_DESTINATION) == node).then(|| about(DELETE));
        }
        let status = u32::from_be_bytes(entry.get(STATUS)?.try_into().ok()?);
        let to_task = subnet.contains(address(reply, IP_SOURCE)?);
        if status & ct::DNAT == 0 || !to_task {
            return None;
        }
        if address(reply, IP_DESTINATION) == node {
            masqueraded = Masqueraded::Some;
        }
        let mut m = about(CHANGE);
        m.be32(CT_MARK, MARK).be32(CT_MARK_MASK, MARK);
        Some(m)
    };
    socket
        .query_each(Message::new(GET, 0, &family), true, |_, payload| {
            changes.extend(change_of(payload))
        })
        .context(what)?;
    for change in changes {
        match socket.request(change) {
            // It has ended meanwhile.
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => {}
            done => done.context(what)?,
        }
    }
    Ok(masqueraded)
}

/// Earlier releases gave the interface the node's address and a route in the main table. Removes them, once the packet rules and
/// the policy rules are in place, and keeps open connections.
pub(crate) fn remove_address(host: &Netns, links: &mut Links, interface: &HostIngress) -> Result<()> {
    let (index, address, prefix) = (links.index(&interface.name)?, interface.address, interface.prefix);
    if !has_address(links, interface)? {
        return Ok(());
    }
    if address.is_ipv4() {
        // With the last address of a link, the kernel would delete all of its routes and neighbours.
        links.add_address(index, PROBE_ADDRESS.into(), 32)?;
    }
    match (mark_ingress_connections(host, interface)?, address) {
        (Masqueraded::None, _) => links.delete_address(index, address, prefix),
        // The kernel would end these with the address. Without its routes it hides nothing; a later start removes it.
        (Masqueraded::Some, IpAddr::V4(_)) => links.delete_kernel_routes(index),
        (Masqueraded::Some, IpAddr::V6(address)) => links.delete_prefix_route(index, address, prefix),
    }
}

/// Undoes [`remove_address`]. The policy rules stay for the connections that are open.
pub(crate) fn restore_address(host: &Netns, links: &mut Links, interface: &HostIngress) -> Result<()> {
    let (index, prefix) = (links.index(&interface.name)?, interface.prefix);
    if has_address(links, interface)? {
        links.delete_address(index, interface.address, prefix)?;
    }
    sysctl::write(
        host,
        &[(sysctl::interface_setting(&interface.name, "arp_ignore"), "0")],
    )?;
    links.add_address(index, interface.address, prefix)
}

fn has_address(links: &mut Links, interface: &HostIngress) -> Result<bool> {
    let own = (links.index(&interface.name)?, interface.address, interface.prefix);
    Ok(links.addresses_of(Family::of(interface.address))?.contains(&own))
}
