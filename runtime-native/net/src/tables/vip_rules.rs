//! The rules that translate virtual addresses to their backends.

use crate::kernel::nft::{Batch, Expr, Field, Hook, Map, Verdict, ct, rules};
use crate::tables::nft_balancer::{BalancerSets, NftBalancer, Targets};
use crate::types::address::{Family, octets};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

const VIPS: BalancerSets = BalancerSets {
    keys: "vips",
    slots: "slots",
    known: Some("known"),
    pick: |family, n| {
        vec![
            Expr::Random {
                modulus: n as u32,
                into: 0,
            },
            rules::destination(family, 1),
            Expr::Lookup {
                set: "slots",
                key: 0,
                into: Some(0),
                invert: false,
            },
            Expr::Dnat {
                address: 0,
                port: None,
            },
        ]
    },
};

/// A virtual address and its backends; `None` removes it.
pub(crate) type Vip<Address = Ipv4Addr> = (Address, Option<Targets<Address>>);

/// Adds the changes of virtual addresses to a batch.
pub(crate) fn write(batch: &mut Batch, balancers: &mut BTreeMap<Family, NftBalancer>, vips: &[Vip<IpAddr>]) {
    for (vip, backends) in vips {
        let family = Family::of(*vip);
        let targets = backends.as_ref().map(|b| b.filter_map(|a| Some(octets(*a))));
        balancers
            .entry(family)
            .or_default()
            .change(batch.select(family), &VIPS, &octets(*vip), targets);
    }
}

/// The sets and chains of the selected table. Packets are translated at one hook, and refused at another.
pub(crate) fn chains(batch: &mut Batch, translate: u32, refuse: u32) {
    let family = batch.ip_family();
    let address = Field::Address(family);
    batch.set("vips", &[address], Map::Verdicts);
    batch.set("known", &[address], Map::Set);
    batch.set("slots", &[Field::Slot, address], Map::Values(&[address]));
    batch.chain(
        "translate",
        Some(Hook {
            kind: "nat",
            number: translate,
            priority: -100,
        }),
    );
    batch.rule(
        "translate",
        [
            rules::destination(family, 0),
            Expr::LookupVerdict { set: "vips", key: 0 },
        ],
    );

    // A virtual address that was not translated has no backends: reject the connection.
    batch.chain(
        "refuse",
        Some(Hook {
            kind: "filter",
            number: refuse,
            priority: 0,
        }),
    );
    batch.chain("reject-unserved", None);
    let tcp = rules::protocol_is(libc::IPPROTO_TCP as u8);
    batch.rule("reject-unserved", tcp.into_iter().chain([Expr::RejectTcp]));
    batch.rule("reject-unserved", [Expr::RejectPort]);
    let goto = Expr::Verdict(Verdict::Goto("reject-unserved".into()));
    // A sandbox leaves the connections that began before it had the virtual address to the network's table. It knows them,
    // because a rule that reads the state makes the kernel track connections.
    let unserved = [rules::destination(family, 0), rules::is_in("known")];
    batch.rule(
        "refuse",
        [
            &unserved[..],
            &rules::any_of(ct::STATE, ct::NEW | ct::INVALID),
            &[goto],
        ]
        .concat(),
    );
}
