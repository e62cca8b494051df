//! The policy routes by which a sandbox answers through the node that forwarded a connection.

use crate::kernel::ip_route::Selector;
use crate::kernel::sysctl;
use crate::networks::network::Network;
use crate::sandboxes::sandbox::Sandbox;
use crate::tables::sandbox_table::return_mark;
use crate::types::address::Family;
use crate::types::error::Result;
use crate::types::model::Protocol;
use std::collections::BTreeSet;

impl Sandbox {
    /// Makes the kernel's own answers, to a SYN and for a closed port, use the route of the request's mark.
    pub(crate) fn answer_by_mark(&self, families: impl Iterator<Item = Family>) -> Result<()> {
        let mut settings = vec![("ipv4/tcp_fwmark_accept".to_owned(), "1")];
        settings.extend(families.map(|family| match family {
            Family::V4 => ("ipv4/fwmark_reflect".to_owned(), "1"),
            Family::V6 => ("ipv6/fwmark_reflect".to_owned(), "1"),
        }));
        sysctl::write(&self.netns, &settings)
    }

    /// Keeps the rules ahead of those that a VPN client in the container adds, which would take the replies.
    pub(crate) fn keep_return_routes_first(&mut self) -> Result<()> {
        let senders = self.routed_visitor_links.iter().flat_map(|link| &link.senders);
        let marks: BTreeSet<_> = self
            .record
            .nodes
            .iter()
            .chain(senders)
            .map(|node| return_mark(*node))
            .collect();
        let has_ipv6 = self.record.endpoints.iter().any(|e| e.address6.is_some());
        let families = Family::ALL
            .into_iter()
            .filter(|family| *family == Family::V4 || has_ipv6);
        for family in families.filter(|_| !marks.is_empty()) {
            self.links.keep_marks_first(family, &marks)?;
        }
        Ok(())
    }

    /// Updates the routes and rules, or removes them if the sandbox is not on the ingress network. Returns whether they changed.
    pub(crate) fn update_return_routes(&mut self, ingress: &Network) -> Result<bool> {
        let spec = &ingress.record.spec;
        let ifname = self.endpoint(spec.id()).map(|e| e.ifname.clone());
        let (mut nodes, mut ports) = (BTreeSet::new(), BTreeSet::new());
        if ifname.is_some() {
            nodes.extend(ingress.nodes());
            let balancers = ingress.record.balancers.values();
            ports.extend(
                balancers
                    .flat_map(|balancer| balancer.port_targets(None))
                    .filter(|p| p.protocol == Protocol::Udp)
                    .map(|p| p.target),
            );
        }
        let Self { record, links, .. } = self;
        if record.nodes == nodes && record.udp_ports == ports {
            return Ok(false);
        }
        for family in spec.families() {
            // The kernel deletes routes with their interface, but not policy rules.
            for node in record.nodes.difference(&nodes) {
                links.delete_rule(family, Selector::Mark(return_mark(*node)))?;
            }
            for port in record.udp_ports.difference(&ports) {
                links.delete_rule(family, Selector::UnroutedUdp(*port))?;
            }
            let Some(ifname) = &ifname else { continue };
            let index = links.index(ifname)?;
            for node in nodes.difference(&record.nodes) {
                let mark = return_mark(*node);
                links.add_ip_route(None, spec.address(family, *node), index, Some(mark))?;
                links.add_rule(family, Selector::Mark(mark), mark)?;
            }
            // A UDP socket needs some route before its packet gets the mark, also in a sandbox without a default route.
            for port in ports.difference(&record.udp_ports) {
                links.add_rule(
                    family,
                    Selector::UnroutedUdp(*port),
                    return_mark(ingress.nodes()[0]),
                )?;
            }
        }
        (record.nodes, record.udp_ports) = (nodes, ports);
        Ok(true)
    }
}
