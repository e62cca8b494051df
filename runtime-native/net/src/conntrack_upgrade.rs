//! Adapts the tracked connections that an earlier release has routed to the ingress network by the main table.

use crate::address::{Family, Prefix};
use crate::conntrack::{
    DELETE, GET, IP_DESTINATION, IP_SOURCE, STATUS, TUPLE_ORIGINAL, TUPLE_REPLY, address, protocol,
};
use crate::error::{Context, Result};
use crate::ingress_routes::{HostIngress, MARK};
use crate::netlink::{Attributes, Message, Socket};
use crate::netns::Netns;
use crate::nft::ct;

const CHANGE: u16 = 1 << 8;
const CT_MARK: u16 = 8;
const CT_MARK_MASK: u16 = 21;

/// Whether there are connections that were masqueraded with the node's ingress address.
pub(crate) enum Masqueraded {
    Some,
    None,
}

/// Marks the connections to published ports, and forgets the probes of other nodes, whose next ones are translated.
pub(crate) fn mark_ingress_connections(host: &Netns, interface: &HostIngress) -> Result<Masqueraded> {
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
