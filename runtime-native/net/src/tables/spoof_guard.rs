//! Drops packets in which a container uses the address of another one on its network, or of the gateway: as their source, in ARP,
//! or in neighbour advertisements. Addresses that nobody has are accepted: a container may route packets of others.

use crate::kernel::nft::{
    BRIDGE, Batch, Element, Expr, Field, Hook, Map, Nft, PacketBytes, TABLE, Verdict, meta, rules,
};
use crate::types::address::{Family, Prefix, octets};
use crate::types::error::{Kind, Result};
use crate::types::model::OverlaySpec;
use std::collections::{HashMap, HashSet};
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

/// A set, and a key in it.
type Entry = (&'static str, Vec<u8>);
/// An interface, or none for the gateways, with its addresses.
type Owner = (Option<String>, Vec<IpAddr>);

/// The content of the sets. An update computes only the entries of owners that have changed.
#[derive(Default)]
struct Entries {
    owners: HashSet<Owner>,
    /// How often the owners need each entry.
    counts: HashMap<Entry, usize>,
}

impl Entries {
    /// Replaces the owners, and returns the entries to delete and those to add.
    fn replace(&mut self, owners: HashSet<Owner>, sets: &[Sets]) -> (Vec<Entry>, Vec<Entry>) {
        let (mut deleted, mut added) = (Vec::new(), Vec::new());
        // New owners come first, so that an entry that passes from one owner to another stays.
        for entry in owners.difference(&self.owners).flat_map(|o| entries_of(o, sets)) {
            let count = self.counts.entry(entry.clone()).or_default();
            *count += 1;
            if *count == 1 {
                added.push(entry);
            }
        }
        for entry in self.owners.difference(&owners).flat_map(|o| entries_of(o, sets)) {
            let count = self.counts.get_mut(&entry).expect("was counted with its owner");
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&entry);
                deleted.push(entry);
            }
        }
        self.owners = owners;
        (deleted, added)
    }
}

fn entries_of((name, addresses): &Owner, all: &[Sets]) -> Vec<Entry> {
    let port = name.as_deref().map(rules::interface_key);
    let mut entries = Vec::new();
    for &address in addresses {
        for sets in all.iter().filter(|sets| sets.family == Family::of(address)) {
            entries.push((sets.owned, octets(address)));
            if let Some(port) = &port {
                entries.push((sets.owners, [&port[..], &octets(address)].concat()));
            }
        }
    }
    entries.extend(port.map(|port| (PORTS, port)));
    entries
}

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
        let ports = ports.into_iter().map(|(name, addresses)| (Some(name), addresses));
        let owners = ports.chain([(None, gateways)]).collect();
        let mut batch = Batch::of(BRIDGE, TABLE);
        let is_new = self.entries.is_none();
        if is_new {
            self.write_rules(&mut batch);
        }
        let mut entries = self.entries.take().unwrap_or_default();
        let (deleted, added) = entries.replace(owners, &self.sets());
        for (set, key) in deleted {
            batch.delete(set, &[Element::member(key)]);
        }
        for (set, key) in added {
            batch.add(set, &[Element::member(key)]);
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
                self.entries = Some(entries);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_stays_owned_until_its_last_owner_is_gone() {
        let address = IpAddr::from([10, 0, 0, 2]);
        let mut entries = Entries::default();
        let mut changed_sets = |names: &[&str]| {
            let owners = names.iter().map(|name| (Some((*name).to_owned()), vec![address]));
            let (deleted, added) = entries.replace(owners.collect(), &[IPV4]);
            [deleted, added].map(|list| Vec::from_iter(list.iter().map(|(set, _)| *set)).join(" "))
        };
        assert_eq!(changed_sets(&["a"]), ["", "owned owners ports"]);
        assert_eq!(changed_sets(&["a"]), ["", ""]);
        assert_eq!(changed_sets(&["b"]), ["owners ports", "owners ports"]);
        assert_eq!(changed_sets(&["b", "c"]), ["", "owners ports"]);
        assert_eq!(changed_sets(&["c"]), ["owners ports", ""]);
        assert_eq!(changed_sets(&[]), ["owned owners ports", ""]);
    }
}
