//! Packets to published ports of the cluster that are not for the cluster: a program of the host listens there, or the
//! port is published on another address only.

use crate::inspect::host_listeners::HostListener;
use crate::kernel::nft::{Batch, Element, Expr, Field, Map, Verdict, rules};
use crate::tables::host_rules::{PORT_KEY, address_and_port_key, port_key};
use crate::types::model::{IngressPort, Protocol};
use std::collections::BTreeSet;

/// The exceptions of this node, as keys of the kernel's sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IngressFilter {
    /// Ports that a program of the host has on all addresses.
    taken: BTreeSet<(Protocol, u16)>,
    /// Addresses and ports that programs of the host have.
    kept: BTreeSet<Vec<u8>>,
    /// Ports that are published on single addresses, and these addresses with the port.
    bound: BTreeSet<Vec<u8>>,
    bound_addresses: BTreeSet<Vec<u8>>,
}

impl IngressFilter {
    pub(crate) fn new(ports: &[IngressPort], listeners: &[HostListener]) -> Self {
        let mut filter = Self::default();
        for port in ports {
            if let Some(address) = port.address {
                filter.bound.insert(port_key(port.protocol, port.published));
                filter.bound_addresses.insert(address_and_port_key(
                    address.into(),
                    port.protocol,
                    port.published,
                ));
            }
        }
        for listener in listeners {
            match listener.address {
                None => drop(filter.taken.insert((listener.protocol, listener.port))),
                Some(address) => drop(filter.kept.insert(address_and_port_key(
                    address,
                    listener.protocol,
                    listener.port,
                ))),
            }
        }
        filter
    }

    /// Whether programs of the host have published ports.
    pub(crate) fn has_listeners(&self) -> bool {
        !self.taken.is_empty() || !self.kept.is_empty()
    }

    /// Whether this node leaves the port to a program of the host.
    pub(crate) fn is_taken(&self, port: &IngressPort) -> bool {
        self.taken.contains(&(port.protocol, port.published))
    }

    /// Adds the sets, and rules that end the translation of such packets.
    pub(crate) fn write(&self, batch: &mut Batch, chain: &str) {
        let family = batch.ip_family();
        let with_address = [Field::Address(family), Field::Protocol, Field::Port];
        for (set, fields, length, keys) in [
            ("kept", &with_address[..], family.bytes() + 8, &self.kept),
            ("bound", &PORT_KEY, 8, &self.bound),
            (
                "bound_addresses",
                &with_address,
                family.bytes() + 8,
                &self.bound_addresses,
            ),
        ] {
            let of_family = keys.iter().filter(|key| key.len() == length as usize);
            batch.set(set, fields, Map::Set);
            batch.add(set, &of_family.cloned().map(Element::member).collect::<Vec<_>>());
        }
        let accept = || Expr::Verdict(Verdict::Accept);
        if !self.kept.is_empty() {
            let rule = rules::destination_and_port(family)
                .into_iter()
                .chain([rules::is_in("kept"), accept()]);
            batch.rule(chain, rule);
        }
        if !self.bound.is_empty() {
            let elsewhere = Expr::Lookup {
                set: "bound_addresses",
                key: 0,
                into: None,
                invert: true,
            };
            let rule = rules::protocol_and_port(0)
                .into_iter()
                .chain([rules::is_in("bound")])
                .chain(rules::destination_and_port(family))
                .chain([elsewhere, accept()]);
            batch.rule(chain, rule);
        }
    }
}
