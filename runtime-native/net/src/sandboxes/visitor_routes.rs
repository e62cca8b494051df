//! A sandbox's end of the [paths](crate::types::visitor::Path) of IPv6 visitors: an address without a subnet, and routes back to the nodes.

use crate::kernel::ip_route::Selector;
use crate::kernel::sysctl;
use crate::sandboxes::sandbox::Sandbox;
use crate::tables::sandbox_table::return_mark;
use crate::types::address::{Family, Mac};
use crate::types::error::Result;
use crate::types::visitor::VisitorLink;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

impl Sandbox {
    pub(crate) fn visitor_link(&self, network: &str) -> Option<&VisitorLink> {
        self.visitor_links.iter().find(|link| link.network_id == network)
    }

    /// Makes the addresses and routes follow `visitor_links`. Returns whether they changed.
    pub(crate) fn update_visitor_routes(&mut self) -> Result<bool> {
        if self.visitor_links == self.routed_visitor_links {
            return Ok(false);
        }
        let (old, new) = (&self.routed_visitor_links, &self.visitor_links);
        let (old_rules, new_rules) = (rules_of(old), rules_of(new));
        for (selector, _) in old_rules.difference(&new_rules) {
            self.links.delete_rule(Family::V6, *selector)?;
        }
        let same_in = |links: &'_ [VisitorLink], link: &VisitorLink| -> Option<usize> {
            links
                .iter()
                .position(|other| (&other.ifname, other.address) == (&link.ifname, link.address))
        };
        for link in old.iter().filter(|link| same_in(new, link).is_none()) {
            sysctl::disable_ipv6(&self.netns, &link.ifname)?;
        }
        for link in new {
            let (index, known) = (
                self.links.index(&link.ifname)?,
                same_in(old, link).map(|n| &old[n]),
            );
            if known.is_none() {
                sysctl::enable_ipv6_without_address(&self.netns, &link.ifname)?;
                self.links.add_address(index, link.address, 128)?;
                self.answer_by_mark([Family::V6].into_iter())?;
                // The server's refusals tell the proxy to use IPv4.
                sysctl::write(&self.netns, &[("ipv6/icmp/ratelimit".into(), "0")])?;
            }
            let is_new = |sender: &&Ipv4Addr| known.is_none_or(|known| !known.senders.contains(sender));
            for &sender in link.senders.iter().filter(is_new) {
                let gateway = link.path.address(sender).into();
                self.links.set_neighbour(index, gateway, Mac::derived(sender))?;
                self.links
                    .add_ip_route(None, Some(gateway), index, Some(return_mark(sender)))?;
            }
        }
        for (selector, table) in new_rules.difference(&old_rules) {
            self.links.add_rule(Family::V6, *selector, *table)?;
        }
        self.routed_visitor_links = new.clone();
        Ok(true)
    }
}

/// The same as for IPv4 in [`Sandbox::update_return_routes`]. Replies to UDP have the first link's address until they are translated.
fn rules_of(links: &[VisitorLink]) -> BTreeSet<(Selector, u32)> {
    let marks = links
        .iter()
        .flat_map(|link| &link.senders)
        .map(|sender| return_mark(*sender));
    let first = marks.clone().next();
    let ports = links.iter().flat_map(|link| &link.udp_ports);
    let unrouted = ports.filter_map(|port| Some((Selector::UnroutedUdp(*port), first?)));
    marks
        .map(|mark| (Selector::Mark(mark), mark))
        .chain(unrouted)
        .collect()
}
