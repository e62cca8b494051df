//! Keeps the tasks on the ingress network from each other's unpublished ports. The rules are in the sandbox that they protect.

use crate::address::Family;
use crate::error::Result;
use crate::host_rules::port_key;
use crate::model::{Endpoint, Protocol};
use crate::network::Network;
use crate::nft::{Batch, Element, Expr, Hook, Map, Nft, Verdict, ct, meta, rules};
use crate::sandbox::Sandbox;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

const TABLE: &str = "creel_ingress";
const CHAIN: &str = "arriving";

/// Who may open connections to a sandbox over the ingress network.
#[derive(PartialEq, Eq)]
pub(crate) struct IngressGuard {
    ifname: String,
    /// They forward only what is published. So a new task gets their connections before it is known here as a backend.
    nodes: BTreeSet<Ipv4Addr>,
    /// For everybody else: the sandbox's ports that are published on all addresses.
    ports: BTreeSet<(Protocol, u16)>,
}

impl Sandbox {
    /// Updates the rules, or removes them if the sandbox has left the ingress network.
    pub(crate) fn guard_ingress(&mut self, ingress: &Network) -> Result<()> {
        let spec = &ingress.record.spec;
        let wanted = self.endpoint(spec.id()).map(|e| IngressGuard::of(e, ingress));
        if wanted.is_some() && wanted == self.table.ingress_guard {
            return Ok(());
        }
        self.table.ingress_guard = None;
        write(&mut self.table.nft, spec.families(), wanted.as_ref())?;
        self.table.ingress_guard = wanted;
        Ok(())
    }
}

impl IngressGuard {
    fn of(endpoint: &Endpoint, ingress: &Network) -> Self {
        let balancers = ingress.record.balancers.values();
        let own = balancers.filter(|b| b.backends.iter().any(|each| each.address == endpoint.address));
        let open = own.flat_map(|b| &b.ports).filter(|port| port.address.is_none());
        Self {
            ifname: endpoint.ifname.clone(),
            nodes: ingress.nodes().into_iter().collect(),
            ports: open.map(|port| (port.protocol, port.target)).collect(),
        }
    }

    fn add_to(&self, batch: &mut Batch) {
        const LINK_LAYER: u32 = 0;
        let nodes = self.nodes.iter().map(|node| node.octets().to_vec());
        let ports = self
            .ports
            .iter()
            .map(|(protocol, port)| port_key(*protocol, *port));
        batch.set("nodes", 4, Map::Set);
        batch.add("nodes", &nodes.map(Element::member).collect::<Vec<_>>());
        batch.set("ports", 8, Map::Set);
        batch.add("ports", &ports.map(Element::member).collect::<Vec<_>>());
        let hook = Hook {
            kind: "filter",
            number: Hook::PREROUTING,
            priority: -140,
        };
        batch.chain(CHAIN, Some(hook));
        // A hardware address ends with the IPv4 address, and the spoof guard lets no container use a node's.
        let sender = Expr::Payload {
            base: LINK_LAYER,
            offset: 8,
            length: 4,
            into: 0,
        };
        let here = rules::interface_is(meta::IIFNAME, &self.ifname);
        let mut accepted = vec![
            rules::any_of(ct::STATE, ct::ESTABLISHED | ct::RELATED).to_vec(),
            [&here[..], &[sender, rules::is_in("nodes")]].concat(),
            [&rules::protocol_and_port(0)[..], &[rules::is_in("ports")]].concat(),
        ];
        if batch.ip_family() == Family::V6 {
            accepted
                .extend([rules::NEIGHBOUR_SOLICITATION, rules::NEIGHBOUR_ADVERTISEMENT].map(rules::is_icmp6));
        }
        for rule in accepted {
            batch.rule(CHAIN, rule.into_iter().chain([Expr::Verdict(Verdict::Accept)]));
        }
        batch.rule(CHAIN, here.into_iter().chain([Expr::Verdict(Verdict::Drop)]));
    }
}

fn write(nft: &mut Nft, families: impl Iterator<Item = Family>, guard: Option<&IngressGuard>) -> Result<()> {
    let mut batch = Batch::new(TABLE);
    for family in families {
        batch.select(family).clear();
        if let Some(guard) = guard {
            batch.ensure_table();
            guard.add_to(&mut batch);
        }
    }
    nft.commit(batch, "write a sandbox's rules for the ingress network")
}
