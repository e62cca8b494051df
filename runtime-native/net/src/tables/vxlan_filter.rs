//! Drops VXLAN packets of this node's overlay networks that do not come from a node of the network: anyone who can send packets
//! to the node could send into the networks otherwise.

use crate::kernel::nft::{Batch, Data, Element, Expr, Field, Hook, Map, PacketBytes, Verdict, rules};
use crate::tables::vxlan_egress;
use crate::types::address::Family;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

const INPUT: &str = "vxlan-input";
const NETWORKS: &str = "vxlan_networks";
const SENDERS: &str = "vxlan_senders";
/// After the UDP header (8 bytes), the identifier is at 4 of the VXLAN header.
const VNI: PacketBytes = PacketBytes::transport(12, 3);

/// The data-path addresses of the nodes of each network, by its VXLAN network identifier.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VxlanFilter {
    pub(crate) port: u16,
    /// See [`vxlan_egress::forbidden_link`].
    pub(crate) forbidden_link: Option<String>,
    pub(crate) senders: BTreeMap<u32, BTreeSet<Ipv4Addr>>,
}

impl VxlanFilter {
    /// Writes the sets and the rules.
    pub(crate) fn write(&self, batch: &mut Batch) {
        batch.set(NETWORKS, &[Field::Raw(VNI)], Map::Set);
        batch.set(SENDERS, &[Field::Raw(VNI), Field::Address(Family::V4)], Map::Set);
        let networks: Vec<_> = self.senders.keys().map(|vni| element(*vni, None)).collect();
        batch.add(NETWORKS, &networks);
        for (vni, senders) in &self.senders {
            batch.add(SENDERS, &elements(*vni, senders.iter()));
        }
        let input = Hook {
            kind: "filter",
            number: Hook::INPUT,
            priority: 0,
        };
        batch.chain(INPUT, Some(input));
        let is_port = Expr::Compare {
            register: 0,
            equal: true,
            value: self.port.to_be_bytes().to_vec(),
        };
        let is_foreign = Expr::Lookup {
            set: SENDERS,
            key: 0,
            into: None,
            invert: true,
        };
        let is_overlay = [
            &rules::protocol_is(libc::IPPROTO_UDP as u8)[..],
            &[rules::DESTINATION_PORT.load(0), is_port],
            &[VNI.load(0), rules::is_in(NETWORKS)],
        ]
        .concat();
        if let Some(link) = &self.forbidden_link {
            vxlan_egress::write(batch, &is_overlay, link);
        }
        let drop = [
            VNI.load(0),
            rules::source(Family::V4, 1),
            is_foreign,
            Expr::Verdict(Verdict::Drop),
        ];
        batch.rule(INPUT, is_overlay.into_iter().chain(drop));
    }

    /// Changes the nodes of one network.
    pub(crate) fn change(&mut self, batch: &mut Batch, vni: u32, senders: BTreeSet<Ipv4Addr>) {
        let known = self.senders.entry(vni).or_default();
        batch.add(SENDERS, &elements(vni, senders.difference(known)));
        batch.delete(SENDERS, &elements(vni, known.difference(&senders)));
        *known = senders;
    }
}

fn elements<'a>(vni: u32, senders: impl Iterator<Item = &'a Ipv4Addr>) -> Vec<Element> {
    senders.map(|sender| element(vni, Some(*sender))).collect()
}

fn element(vni: u32, sender: Option<Ipv4Addr>) -> Element {
    let mut key = vni.to_be_bytes()[1..].to_vec();
    if let Some(sender) = sender {
        key.push(0);
        key.extend(sender.octets());
    }
    Element {
        key,
        data: Data::None,
    }
}
