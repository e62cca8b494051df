//! Drops packets in which a container uses the address of another one on its network, or of the gateway: as their source, in ARP,
//! or in neighbour advertisements. Addresses that nobody has are accepted: a container may route packets of others.

use crate::kernel::nft::{
    BRIDGE, Batch, Element, Expr, Field, Hook, Map, Nft, PacketBytes, TABLE, Verdict, meta, rules,
};
use crate::types::address::{Family, Prefix, octets};
use crate::types::error::{Kind, Result};
use crate::types::model::OverlaySpec;
use std::collections::BTreeSet;
use std::net::IpAddr;

const CHAIN: &str = "from-containers";
/// The interfaces of containers.
const PORTS: &str = "ports";

/// The sets in which the address that a sender claims is looked up. nft accepts a lookup only in a set of the same type, so bytes
/// that it does not know as an address have sets of their own.
struct Sets {
    /// The addresses that have an owner.
    owned: &'static str,
    /// The interfaces with the addresses that they may use.
    owners: &'static str,
    family: Family,
    address: &'static [Field],
}

const IPV4: Sets = Sets {
    owned: "owned",
    owners: "owners",
    family: Family::V4,
    address: &[Field::Address(Family::V4)],
};
const IPV6: Sets = Sets {
    owned: "owned6",
    owners: "owners6",
    family: Family::V6,
    address: &[Field::Address(Family::V6)],
};
/// The target of a neighbour advertisement, in halves. In one piece, some versions of nft know it as an address and others do not.
const ADVERTISED: Sets = Sets {
    owned: "owned_targets",
    owners: "target_owners",
    family: Family::V6,
    address: &[
        Field::Raw(PacketBytes::transport(8, 8)),
        Field::Raw(PacketBytes::transport(16, 8)),
    ],
};
const HARDWARE: Sets = Sets {
    owned: "owned_macs",
    owners: "mac_owners",
    family: Family::V4,
    address: &[Field::Raw(rules::SENDER)],
};

type Entries = BTreeSet<(&'static str, Vec<u8>)>;

/// The table of the node's bridges, or of an overlay's bridge.
#[derive(Default)]
pub(crate) struct SpoofGuard {
    /// The subnets of an overlay, by family: each of their addresses may have an owner on another node.
    subnets: [Vec<Prefix>; 2],
    /// What the kernel's table contains; none: there is no table yet.
    entries: Option<Entries>,
    /// The kernel's handle of that table.
    handle: Option<u64>,
    /// The kernel cannot filter bridges.
    unsupported: bool,
}

impl SpoofGuard {
    pub(crate) fn of_overlay(spec: &OverlaySpec) -> Self {
        Self {
            subnets: Family::ALL.map(|family| spec.prefixes(family)),
            ..Self::default()
        }
    }

    /// Updates the table. `ports` are the interfaces of containers, with the addresses that they may use.
    pub(crate) fn update(
        &mut self,
        nft: &mut Nft,
        gateways: Vec<IpAddr>,
        ports: Vec<(String, Vec<IpAddr>)>,
    ) -> Result<()> {
        if self.unsupported {
            return Ok(());
        }
        let all = self.sets();
        let sets_for = |address| all.iter().filter(move |sets| sets.family == Family::of(address));
        let owned = |address| sets_for(address).map(move |sets| (sets.owned, octets(address)));
        let mut wanted: Entries = gateways.into_iter().flat_map(owned).collect();
        for (name, addresses) in ports {
            let port = rules::interface_key(&name);
            for address in addresses {
                wanted.extend(owned(address));
                let key = [&port[..], &octets(address)].concat();
                wanted.extend(sets_for(address).map(|sets| (sets.owners, key.clone())));
            }
            wanted.insert((PORTS, port));
        }
        let mut batch = Batch::of(BRIDGE, TABLE);
        let is_new = self.entries.is_none();
        if is_new {
            self.write_rules(&mut batch);
        }
        let known = self.entries.take().unwrap_or_default();
        for (set, key) in known.difference(&wanted) {
            batch.delete(set, &[Element::member(key.clone())]);
        }
        for (set, key) in wanted.difference(&known) {
            batch.add(set, &[Element::member(key.clone())]);
        }
        match nft.commit(batch, "write the rules of the node's bridges") {
            Err(error) if error.kind == Kind::Unsupported => {
                tracing::warn!(
                    "the kernel cannot filter bridges (CONFIG_NF_TABLES_BRIDGE): containers can use each other's addresses"
                );
                self.unsupported = true;
                Ok(())
            }
            // After a failure, the next update writes all of the table.
            Err(error) => Err(error),
            Ok(()) => {
                if is_new {
                    self.handle = nft.table_handle(BRIDGE, TABLE)?;
                }
                self.entries = Some(wanted);
                Ok(())
            }
        }
    }

    /// Forgets the table's content if another program has deleted or replaced it, and returns whether that is so.
    pub(crate) fn forget_if_replaced(&mut self, nft: &mut Nft) -> Result<bool> {
        let is_replaced = self.entries.is_some() && nft.table_handle(BRIDGE, TABLE)? != self.handle;
        if is_replaced {
            self.entries = None;
        }
        Ok(is_replaced)
    }

    /// Removes the table.
    pub(crate) fn clear(&mut self, nft: &mut Nft) -> Result<()> {
        if self.entries.take().is_none() {
            return Ok(());
        }
        let mut batch = Batch::of(BRIDGE, TABLE);
        batch.clear();
        nft.commit(batch, "remove the rules of the node's bridges")
    }

    /// An overlay's bridge learns hardware addresses, which end with the IPv4 address.
    fn guards_hardware_addresses(&self) -> bool {
        !self.subnets[Family::V4 as usize].is_empty()
    }

    fn sets(&self) -> Vec<Sets> {
        let hardware = self.guards_hardware_addresses().then_some(HARDWARE);
        [IPV4, IPV6, ADVERTISED].into_iter().chain(hardware).collect()
    }

    fn write_rules(&self, batch: &mut Batch) {
        batch.restart();
        batch.set(PORTS, &[Field::Interface], Map::Set);
        for sets in self.sets() {
            batch.set(sets.owned, sets.address, Map::Set);
            batch.set(
                sets.owners,
                &[&[Field::Interface], sets.address].concat(),
                Map::Set,
            );
        }
        batch.chain(
            CHAIN,
            Some(Hook {
                kind: "filter",
                number: Hook::PREROUTING,
                priority: -300,
            }),
        );
        let foreign = rules::interface_in(meta::IIFNAME, PORTS, true);
        batch.rule(CHAIN, foreign.into_iter().chain([Expr::Verdict(Verdict::Accept)]));

        let is = |protocol| rules::ether_type_is(protocol).to_vec();
        let is_advertisement = rules::is_icmp6(rules::NEIGHBOUR_ADVERTISEMENT);
        // Kinds of packets, and where they have the address that the sender claims.
        let mut claims = vec![
            (is(libc::ETH_P_IP), IPV4, PacketBytes::network(12, 4)),
            (is(libc::ETH_P_ARP), IPV4, PacketBytes::network(14, 4)),
            (is(libc::ETH_P_IPV6), IPV6, PacketBytes::network(8, 16)),
            (is_advertisement, ADVERTISED, PacketBytes::transport(8, 16)),
        ];
        if self.guards_hardware_addresses() {
            claims.push((Vec::new(), HARDWARE, rules::SENDER));
        }
        for (kind, sets, address) in claims {
            let claimed = |into| match sets.address {
                [Field::Raw(high), Field::Raw(low)] => vec![high.load(into), low.load(into + 2)],
                _ => vec![address.load(into)],
            };
            let inside = |subnet| rules::masked(address.load(0), subnet, true).to_vec();
            let owned = match &self.subnets[sets.family as usize][..] {
                [] => vec![[claimed(0), vec![rules::is_in(sets.owned)]].concat()],
                subnets => subnets.iter().map(inside).collect(),
            };
            let [port, is_not_owner] = rules::interface_in(meta::IIFNAME, sets.owners, true);
            let refusal = [
                vec![port],
                claimed(4),
                vec![is_not_owner, Expr::Verdict(Verdict::Drop)],
            ]
            .concat();
            for is_owned in owned {
                batch.rule(CHAIN, [&kind[..], &is_owned, &refusal].concat());
            }
        }
    }
}
