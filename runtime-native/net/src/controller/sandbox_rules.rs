//! Writes the packet rules inside a sandbox.

use crate::controller::Controller;
use crate::networks::spec::Spec;
use crate::tables::sandbox_table::IngressEndpoint;
use crate::types::address::Family;
use crate::types::error::Result;
use crate::types::visitor::VisitorLink;

impl Controller {
    /// Rebuilds a sandbox's packet rules, if one of its networks needs any.
    pub(crate) fn rebuild_sandbox(&mut self, id: &str) -> Result<()> {
        let links = self.visitor_links(id);
        let ingress = self.ingress_endpoints(id, &links);
        let Some(sandbox) = self.sandboxes.get_mut(id) else {
            return Ok(());
        };
        if sandbox.visitor_links != links {
            (sandbox.visitor_links, sandbox.table.ingress_guard) = (links, None);
        }
        let endpoints = sandbox.record.endpoints.iter();
        let networks: Vec<_> = endpoints
            .filter_map(|e| self.networks.get(&e.network_id))
            .collect();
        if !networks.iter().any(|n| n.is_overlay()) && sandbox.table.is_stale() {
            return Ok(());
        }
        let families: &[Family] = match networks
            .iter()
            .any(|n| n.is_overlay() && n.record.spec.has(Family::V6))
        {
            true => &Family::ALL,
            false => &[Family::V4],
        };
        let mut vips = Vec::new();
        for network in &networks {
            let spec = &network.record.spec;
            let own = sandbox.endpoint(spec.id()).expect("it is connected").address;
            vips.extend(spec.vips_of_families(&network.vips_of(own, &self.silent_nodes)));
        }
        sandbox.table.rebuild(families, &vips, &ingress)?;
        sandbox.redirect_to_listeners(&networks)?;
        if let Some(network) = networks.iter().find(|n| n.record.spec.is_ingress()) {
            sandbox.guard_ingress(network)?;
            sandbox.answer_by_mark(network.record.spec.families())?;
            sandbox.update_return_routes(network)?;
        }
        self.route_visitors(id);
        Ok(())
    }

    /// A sandbox's endpoint on the ingress network, for each of its families, and its links for IPv6 visitors.
    fn ingress_endpoints(&self, id: &str, links: &[VisitorLink]) -> Vec<IngressEndpoint> {
        let of_family = |spec: &Spec, family| {
            let Spec::Overlay(overlay) = spec else { return None };
            let sandbox = self.sandboxes.get(id)?;
            let endpoint = sandbox.endpoint(spec.id())?;
            Some(IngressEndpoint {
                ifname: endpoint.ifname.clone(),
                address: endpoint.address_of(family)?,
                subnets: overlay.prefixes(family),
                default_source: self
                    .default_route(id, family, None)
                    .and_then(|(e, _)| e.address_of(family)),
                zones: sandbox.record.ingress_zones,
            })
        };
        let all = self
            .ingress()
            .flat_map(|n| Family::ALL.map(|family| of_family(&n.record.spec, family)));
        let routed = self
            .default_route(id, Family::V6, None)
            .and_then(|(e, _)| e.address_of(Family::V6));
        let on_paths = links.iter().map(|link| IngressEndpoint {
            ifname: link.ifname.clone(),
            address: link.address,
            subnets: Vec::new(),
            default_source: routed
                .or(Some(links[0].address))
                .filter(|source| *source != link.address),
            zones: true,
        });
        all.flatten().chain(on_paths).collect()
    }
}
