//! Drops packets in which a container uses the address of another one on its network, or of the gateway: as their source, in ARP,
//! or in neighbour advertisements. Addresses that nobody has are accepted: a container may route packets of others.

use crate::kernel::nft::{BRIDGE, Batch, Element, Expr, Hook, Map, Nft, TABLE, Verdict, meta, rules};
use crate::types::address::{Family, Prefix, octets};
use crate::types::error::{Kind, Result};
use crate::types::model::OverlaySpec;
use std::collections::BTreeSet;
use std::net::IpAddr;

const CHAIN: &str = "from-containers";
/// The interfaces of containers.
const PORTS: &str = "ports";
/// The addresses that have an owner, by family.
const OWNED: [&str; 2] = ["owned", "owned6"];
/// The interfaces with the addresses that they may use, by family.
const OWNERS: [&str; 2] = ["owners", "owners6"];

type Entries = BTreeSet<(&'static str, Vec<u8>)>;

/// The table of the node's bridges, or of an overlay's bridge.
#[derive(Default)]
pub(crate) struct SpoofGuard {
    /// The subnets of an overlay, by family: each of their addresses may have an owner on another node.
    subnets: [Vec<Prefix>; 2],
    /// What the kernel's table contains; none: there is no table yet.
    entries: Option<Entries>,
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
        let owned = |address| (OWNED[Family::of(address) as usize], octets(address));
        let mut wanted: Entries = gateways.into_iter().map(owned).collect();
        for (name, addresses) in ports {
            let port = rules::interface_key(&name);
            for address in addresses {
                wanted.insert(owned(address));
                wanted.insert((
                    OWNERS[Family::of(address) as usize],
                    [&port[..], &octets(address)].concat(),
                ));
            }
            wanted.insert((PORTS, port));
        }
        let mut batch = Batch::of(BRIDGE, TABLE);
        let known = self.entries.take().unwrap_or_else(|| {
            write_rules(&mut batch, &self.subnets);
            Entries::new()
        });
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
            done => {
                // After a failure, the next update writes all of the table.
                self.entries = done.is_ok().then_some(wanted);
                done
            }
        }
    }

    /// Forgets the table's content after another program has deleted it.
    pub(crate) fn forget(&mut self) {
        self.entries = None;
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

    /// Whether the kernel should have the table.
    pub(crate) fn is_active(&self) -> bool {
        self.entries.is_some()
    }
}

fn write_rules(batch: &mut Batch, subnets: &[Vec<Prefix>; 2]) {
    const LINK: u32 = 0;
    const NETWORK: u32 = 1;
    const TRANSPORT: u32 = 2;
    batch.restart();
    batch.set(PORTS, 16, Map::Set);
    for family in Family::ALL {
        batch.set(OWNED[family as usize], family.bytes(), Map::Set);
        batch.set(OWNERS[family as usize], 16 + family.bytes(), Map::Set);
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

    let field = |base, offset, length, into| Expr::Payload {
        base,
        offset,
        length,
        into,
    };
    let equals = |load, value: &[u8]| {
        vec![
            load,
            Expr::Compare {
                register: 0,
                equal: true,
                value: value.to_vec(),
            },
        ]
    };
    let is = |protocol: i32| {
        equals(
            Expr::Meta {
                key: meta::PROTOCOL,
                into: 0,
            },
            &(protocol as u16).to_be_bytes(),
        )
    };
    let is_advertisement = rules::is_icmp6(rules::NEIGHBOUR_ADVERTISEMENT);
    // Kinds of packets, and where they have the address that the sender claims.
    let mut claims = vec![
        (is(libc::ETH_P_IP), Family::V4, NETWORK, 12),
        (is(libc::ETH_P_ARP), Family::V4, NETWORK, 14),
        (is(libc::ETH_P_IPV6), Family::V6, NETWORK, 8),
        (is_advertisement, Family::V6, TRANSPORT, 8),
    ];
    // An overlay's bridge learns hardware addresses, which end with the IPv4 address.
    if !subnets[Family::V4 as usize].is_empty() {
        claims.push((Vec::new(), Family::V4, LINK, 8));
    }
    for (kind, family, base, offset) in claims {
        let claimed = |into| field(base, offset, family.bytes(), into);
        let inside = |subnet| rules::masked(claimed(0), subnet, true).to_vec();
        let owned = match &subnets[family as usize][..] {
            [] => vec![vec![claimed(0), rules::is_in(OWNED[family as usize])]],
            subnets => subnets.iter().map(inside).collect(),
        };
        let [port, is_not_owner] = rules::interface_in(meta::IIFNAME, OWNERS[family as usize], true);
        let refusal = [port, claimed(4), is_not_owner, Expr::Verdict(Verdict::Drop)];
        for is_owned in owned {
            batch.rule(CHAIN, [&kind[..], &is_owned, &refusal].concat());
        }
    }
}
