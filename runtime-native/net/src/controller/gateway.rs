//! Which endpoint of a sandbox has the default route and the published ports.

use crate::controller::{Controller, veth_name};
use crate::networks::spec::Spec;
use crate::types::address::Family;
use crate::types::error::Result;
use crate::types::model::Endpoint;
use std::cmp::Reverse;
use std::net::IpAddr;

/// The order in which networks with a gateway are chosen for the default route: the highest priority, then by name.
pub fn gateway_order(priority: i32, network: &str) -> impl Ord + '_ {
    (Reverse(priority), network)
}

impl Controller {
    /// The endpoint that comes first in the order of gateways, apart from that on `without`, and its gateway.
    pub(crate) fn default_route(
        &self,
        sandbox: &str,
        family: Family,
        without: Option<&str>,
    ) -> Option<(&Endpoint, IpAddr)> {
        let endpoints = &self.sandboxes.get(sandbox)?.record.endpoints;
        let candidates = endpoints
            .iter()
            .filter(|e| without != Some(&e.network_id))
            .filter_map(|e| {
                let network = self.networks.get(&e.network_id)?;
                e.address_of(family)
                    .and(Some((e, network, network.gateway(e, family)?)))
            });
        let first = candidates.min_by_key(|(e, network, _)| gateway_order(e.gateway_priority, &network.name));
        first.map(|(endpoint, _, gateway)| (endpoint, gateway))
    }

    /// The network for the IPv4 default route, apart from `without`.
    fn preferred_gateway(&self, sandbox: &str, without: Option<&str>) -> Option<String> {
        let (endpoint, _) = self.default_route(sandbox, Family::V4, without)?;
        Some(endpoint.network_id.clone())
    }

    /// Gives the default route and the published ports to the endpoint that comes first in the order of gateways.
    pub(crate) fn choose_gateway(&mut self, id: &str) -> Result<()> {
        self.choose_gateway6(id)?;
        let Some(chosen) = self.preferred_gateway(id, None) else {
            return Ok(());
        };
        let gateway = self
            .default_route(id, Family::V4, None)
            .map(|(_, gateway)| gateway);
        let sandbox = self.sandboxes.get_mut(id).expect("it has endpoints");
        let endpoints = &mut sandbox.record.endpoints;
        if endpoints
            .iter()
            .any(|e| e.network_id == chosen && e.default_route)
        {
            return Ok(());
        }
        endpoints
            .iter_mut()
            .for_each(|e| e.default_route = e.network_id == chosen);
        let ifname = endpoints
            .iter()
            .find(|e| e.default_route)
            .map(|e| e.ifname.clone());
        let index = sandbox.links.index(&ifname.unwrap_or_default())?;
        sandbox.links.add_ip_route(None, gateway, index, None)?;
        let publishing = sandbox.record.endpoints.iter().find(|e| !e.published.is_empty());
        if let Some(from) = publishing.map(|e| e.network_id.clone())
            && from != chosen
        {
            self.move_ports(id, &from, &chosen)?;
        }
        self.save_sandbox(id)
    }

    /// Sets the IPv6 default route, which may use another network than that of IPv4.
    fn choose_gateway6(&mut self, id: &str) -> Result<()> {
        let Some((endpoint, gateway)) = self.default_route(id, Family::V6, None) else {
            return Ok(());
        };
        let ifname = endpoint.ifname.clone();
        let links = &mut self.sandboxes.get_mut(id).expect("it has endpoints").links;
        let index = links.index(&ifname)?;
        links.add_ip_route(None, Some(gateway), index, None)
    }

    /// Gives the published ports of an endpoint that will be removed to the next one with a gateway.
    pub(crate) fn hand_over_ports(&mut self, id: &str, network: &str) -> Result<()> {
        let endpoint = self.sandboxes.get(id).and_then(|s| s.endpoint(network));
        let Some(endpoint) = endpoint.filter(|e| !e.published.is_empty()).cloned() else {
            return Ok(());
        };
        if let Some(next) = self.preferred_gateway(id, Some(network)) {
            self.move_ports(id, network, &next)?;
            self.flush_endpoint_connections(&endpoint);
        }
        Ok(())
    }

    fn move_ports(&mut self, id: &str, from: &str, to: &str) -> Result<()> {
        if !matches!(self.networks[to].record.spec, Spec::Bridge(_)) {
            return Ok(());
        }
        let sandbox = self.sandboxes.get_mut(id).expect("it has both endpoints");
        let endpoint = |network: &str| sandbox.endpoint(network).cloned().expect("it is connected");
        let (before, mut after) = (endpoint(from), endpoint(to));
        after.published.clone_from(&before.published);
        let index = self.links.index(&veth_name(&after))?;
        self.links.enable_hairpin(index)?;
        self.table.move_ports(&before, &after)?;
        self.ports.rename(&before, &after);
        for endpoint in &mut sandbox.record.endpoints {
            match endpoint.network_id.as_str() {
                network if network == from => endpoint.published.clear(),
                network if network == to => endpoint.published.clone_from(&before.published),
                _ => {}
            }
        }
        self.save_sandbox(id)
    }
}
