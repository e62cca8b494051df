//! The DNS names of each network, and the networks that each sandbox sees.

use super::own_names::ServiceAddresses;
use super::resolv_conf::ResolvConf;
use crate::kernel::netns::Netns;
use crate::types::model::Endpoint;
use crate::types::own_service::OwnService;
use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;

/// The names of one network.
#[derive(Default)]
pub(crate) struct NetworkNames {
    /// The network's own name, in lower case: `db` is `db.NETWORK` too.
    pub(crate) domain: String,
    /// Those of this node's endpoints. They change with each start of a container, so they are apart from the many others.
    pub(crate) endpoints: Names,
    pub(crate) balancers: Names,
}

impl NetworkNames {
    fn addresses(&self, name: &str) -> Option<Vec<IpAddr>> {
        let own = self.endpoints.forward.get(name).map_or(&[][..], Vec::as_slice);
        let others = self.balancers.forward.get(name).into_iter().flatten();
        let all: Vec<_> = own
            .iter()
            .chain(others.filter(|a| !own.contains(a)))
            .copied()
            .collect();
        (!all.is_empty()).then_some(all)
    }

    fn name(&self, address: IpAddr) -> Option<&String> {
        self.endpoints
            .reverse
            .get(&address)
            .or_else(|| self.balancers.reverse.get(&address))
    }
}

/// Names in lower case, and their addresses.
#[derive(Default)]
pub(crate) struct Names {
    forward: HashMap<String, Vec<IpAddr>>,
    reverse: HashMap<IpAddr, String>,
    /// By the ids of their balancers.
    pub(crate) services: HashMap<String, ServiceAddresses>,
}

impl Names {
    pub(crate) fn add(&mut self, name: &str, address: impl Into<IpAddr>) {
        let address = address.into();
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        if name.is_empty() {
            return;
        }
        self.reverse.entry(address).or_insert_with(|| name.clone());
        let addresses = self.forward.entry(name).or_default();
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
}

/// A network as one sandbox sees it.
#[derive(Clone, Default)]
pub(crate) struct VisibleNetwork {
    id: String,
    /// Names that this sandbox alone sees: names on the network by aliases, in lower case.
    links: HashMap<String, String>,
    /// The sandbox's own addresses and service.
    addresses: Vec<IpAddr>,
    service: Option<OwnService>,
}

impl VisibleNetwork {
    pub(crate) fn new(endpoint: &Endpoint) -> Self {
        let lower = endpoint
            .dns_links
            .iter()
            .map(|(alias, name)| (alias.to_ascii_lowercase(), name.to_ascii_lowercase()));
        Self {
            id: endpoint.network_id.clone(),
            addresses: endpoint.addresses().collect(),
            service: endpoint.service.clone(),
            links: lower.collect(),
        }
    }
}

/// What one sandbox can resolve.
#[derive(Clone)]
pub(crate) struct SandboxView {
    /// Its networks, in the order of its endpoints.
    pub(crate) networks: Vec<VisibleNetwork>,
    /// Who is asked for other names; none: other names do not exist.
    pub(crate) upstream: Option<Upstream>,
}

/// The servers and options of a sandbox for external names; empty ones are the host's.
#[derive(Clone)]
pub(crate) struct Upstream {
    pub(crate) servers: Vec<IpAddr>,
    pub(crate) options: Vec<String>,
    /// The sandbox's namespace, where its own servers are asked.
    pub(crate) sandbox: Netns,
}

impl Upstream {
    /// The present settings, and the namespace from which the servers are asked; none: the node's. `host` is the host's
    /// resolv.conf, which may change at any time.
    pub(crate) fn resolve(&self, host: &Path) -> (ResolvConf, Option<&Netns>) {
        let conf = ResolvConf::of(&self.servers, &self.options, host);
        (conf, (!self.servers.is_empty()).then_some(&self.sandbox))
    }
}

/// The names of all networks.
#[derive(Default)]
pub(crate) struct Tables {
    pub(crate) networks: HashMap<String, NetworkNames>,
    pub(crate) views: HashMap<String, SandboxView>,
}

impl Tables {
    fn visible_to<'a, 'b>(
        &'a self,
        view: &'b SandboxView,
    ) -> impl Iterator<Item = (&'b VisibleNetwork, &'a NetworkNames)> {
        let names = |network: &'b VisibleNetwork| Some((network, self.networks.get(&network.id)?));
        view.networks.iter().filter_map(names)
    }

    /// The addresses of `NAME` on the first network that has it, or of `NAME.NETWORK`. The sandbox's links come first.
    /// A link with the alias `*` names a domain in which every name is looked for before it is looked for alone.
    pub(crate) fn addresses(&self, view: &SandboxView, name: &str) -> Option<Vec<IpAddr>> {
        let on_network = |network: &NetworkNames| name.strip_suffix(&network.domain)?.strip_suffix('.');
        let visible = || self.visible_to(view);
        visible()
            .find_map(|(seen, n)| n.addresses(seen.links.get(name)?))
            .or_else(|| {
                visible().find_map(|(seen, n)| n.addresses(&format!("{name}.{}", seen.links.get("*")?)))
            })
            .or_else(|| visible().find_map(|(_, n)| n.addresses(name)))
            .or_else(|| visible().find_map(|(_, n)| n.addresses(on_network(n)?)))
    }

    /// The ordered addresses of a name of the sandbox's own service; none if [`Self::addresses`] applies. A server is reachable
    /// from more networks on an address that is not private, so that is preferred.
    pub(crate) fn own_addresses(&self, view: &SandboxView, name: &str) -> Option<Vec<IpAddr>> {
        if view.networks.iter().any(|seen| seen.links.contains_key(name)) {
            return None;
        }
        let answers = self.visible_to(view).filter_map(|(seen, network)| {
            let own = seen.service.as_ref()?;
            let service = network.balancers.services.get(&own.balancer_id)?;
            let in_stack = seen.links.get("*").map(|domain| format!("{name}.{domain}"));
            let on_network = name
                .strip_suffix(&network.domain)
                .and_then(|rest| rest.strip_suffix('.'));
            let mut spellings = [in_stack.as_deref(), Some(name), on_network]
                .into_iter()
                .flatten();
            let known = spellings.find(|spelling| service.names.iter().any(|each| each == spelling))?;
            let usual = network
                .balancers
                .forward
                .get(known)
                .map_or(&[][..], Vec::as_slice);
            Some((
                own.private,
                service.answer(own.resolution, &seen.addresses, usual),
            ))
        });
        answers.min_by_key(|(private, _)| *private)?.1
    }

    /// The name of an address: `NAME.NETWORK`.
    pub(crate) fn name(&self, view: &SandboxView, address: IpAddr) -> Option<String> {
        self.visible_to(view)
            .find_map(|(_, n)| Some(format!("{}.{}", n.name(address)?, n.domain)))
            .map(|name| name.trim_end_matches('.').to_owned())
    }
}

#[cfg(test)]
impl SandboxView {
    /// Sees these networks and nothing outside.
    pub(crate) fn of(networks: &[&str]) -> Self {
        Self {
            networks: networks
                .iter()
                .map(|n| VisibleNetwork {
                    id: (*n).into(),
                    ..VisibleNetwork::default()
                })
                .collect(),
            upstream: None,
        }
    }
}

#[cfg(test)]
impl NetworkNames {
    pub(crate) fn new<const N: usize>(domain: &str, names: [(&str, std::net::Ipv4Addr); N]) -> Self {
        let mut network = Self {
            domain: domain.into(),
            ..Self::default()
        };
        names
            .iter()
            .for_each(|(name, address)| network.endpoints.add(name, *address));
        network
    }
}
