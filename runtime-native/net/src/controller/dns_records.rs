//! Keeps the DNS server informed about networks and sandboxes.

use crate::controller::Controller;
use crate::dns::{Names, SandboxView, ServiceAddresses, Upstream, VisibleNetwork};
use crate::networks::network::Network;
use crate::types::address::Family;
use crate::types::error::Result;
use crate::types::model::Endpoint;
use std::collections::{BTreeSet, HashSet};
use std::net::Ipv4Addr;

impl Controller {
    /// Updates a network's domain and the DNS names of its load balancers.
    pub(crate) fn update_dns_names(&mut self, id: &str) {
        let Some(network) = self.networks.get(id) else {
            return;
        };
        let (domain, balancers) = (
            network.name.to_ascii_lowercase(),
            balancer_names(network, &self.silent_nodes),
        );
        self.dns
            .change_network(id, |names| (names.domain, names.balancers) = (domain, balancers));
    }

    /// Updates the names of this node's endpoints on a network.
    pub(crate) fn update_endpoint_names(&mut self, id: &str) {
        let mut own = Names::default();
        for endpoint in self.sandboxes.values().filter_map(|s| s.endpoint(id)) {
            for name in &endpoint.dns_names {
                endpoint.addresses().for_each(|address| own.add(name, address));
            }
        }
        self.dns.change_network(id, |names| names.endpoints = own);
    }

    /// Marks a sandbox as ended, and forgets the names of its endpoints. Its record stays as it is, since it is deleted soon.
    pub(crate) fn withdraw_names(&mut self, id: &str) {
        let Some(sandbox) = self.sandboxes.get_mut(id) else {
            return;
        };
        sandbox.has_ended = true;
        let mut networks = Vec::new();
        for endpoint in &mut sandbox.record.endpoints {
            if !std::mem::take(&mut endpoint.dns_names).is_empty() {
                networks.push(endpoint.network_id.clone());
            }
        }
        for network in networks {
            self.update_endpoint_names(&network);
        }
    }

    /// Starts or updates DNS in a sandbox.
    pub(crate) fn serve_dns(&mut self, id: &str) -> Result<()> {
        let Some(sandbox) = self.sandboxes.get_mut(id) else {
            return Ok(());
        };
        // A sandbox without DNS names needs no DNS server, unless the host's can only be reached through this one.
        let named = |e: &Endpoint| !e.dns_names.is_empty();
        let needed = sandbox.record.dns.always || sandbox.record.endpoints.iter().any(named);
        if sandbox.sockets.is_some() && !needed {
            return Ok(());
        }
        let networks = sandbox.record.endpoints.iter().map(VisibleNetwork::new).collect();
        let (servers, options) = (
            sandbox.record.resolvers.clone(),
            sandbox.record.dns.options.clone(),
        );
        // The host's servers are not asked for a sandbox that cannot reach the outside itself.
        let has_way_out = sandbox.record.endpoints.iter().any(|e| {
            let gateway6 = self
                .networks
                .get(&e.network_id)
                .and_then(|n| n.gateway(e, Family::V6));
            e.default_route || e.address6.and(gateway6).is_some()
        });
        let upstream = (has_way_out || !servers.is_empty()).then(|| Upstream {
            servers,
            options,
            sandbox: sandbox.netns.clone(),
        });
        self.dns.serve(
            id,
            sandbox.sockets.take(),
            &mut sandbox.table.nft,
            SandboxView { networks, upstream },
        )
    }
}

/// The names of the network's load balancers. Names of several backends do not mean those on silent nodes.
fn balancer_names(network: &Network, silent: &BTreeSet<Ipv4Addr>) -> Names {
    let mut names = Names::default();
    let mut add = |name: &str, address| {
        network
            .record
            .spec
            .addresses(address)
            .for_each(|a| names.add(name, a))
    };
    let balancers = || network.record.balancers.values();
    // A backend's host name may be the name of a service, which then means the whole service.
    let services: HashSet<String> = balancers()
        .flat_map(|b| b.names.iter().map(|name| name.to_ascii_lowercase()))
        .collect();
    for balancer in balancers() {
        for backend in &balancer.backends {
            let own = backend.names.iter();
            own.filter(|name| !services.contains(&name.to_ascii_lowercase()))
                .for_each(|name| add(name, backend.address));
        }
    }
    for balancer in network.balancers(silent) {
        for name in &balancer.names {
            match balancer.vip {
                Some(vip) => add(name, vip),
                None => balancer.backends.iter().for_each(|b| add(name, b.address)),
            }
            let each = format!("tasks.{name}");
            balancer.backends.iter().for_each(|b| add(&each, b.address));
        }
    }
    let spec = &network.record.spec;
    for balancer in network.balancers(silent) {
        let service = ServiceAddresses {
            names: balancer
                .names
                .iter()
                .map(|name| name.to_ascii_lowercase())
                .collect(),
            vips: balancer.vip.iter().flat_map(|vip| spec.addresses(*vip)).collect(),
            backends: balancer
                .backends
                .iter()
                .flat_map(|b| spec.addresses(b.address))
                .collect(),
        };
        names.services.insert(balancer.id.clone(), service);
    }
    names
}
