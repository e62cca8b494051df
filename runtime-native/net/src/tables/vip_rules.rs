//! The rules that translate virtual addresses to their backends.

use crate::kernel::conntrack::{TRANSLATED, TRANSLATED_UDP, entry_count};
use crate::kernel::nft::{Batch, Element, Expr, Field, Hook, Map, Nft, Verdict, ct, rules};
use crate::tables::host_rules::address_and_port_key;
use crate::tables::nft_balancer::{NftBalancer, Plan};
use crate::tables::targets::Targets;
use crate::types::address::{Family, octets};
use crate::types::model::Protocol;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The verdict maps, by address and port and by address.
const BY_PORT: &str = "vip_ports";
const BY_ADDRESS: &str = "vips";
/// All virtual addresses, including those without backends. (A verdict map cannot be used for this: nf_tables only allows it in
/// chains that may execute its verdicts.)
const KNOWN: &str = "known";

/// A virtual address and its backends; `None` removes it.
pub(crate) type Vip<Address = Ipv4Addr> = (Address, Option<VipTargets<Address>>);

/// The backends of a virtual address.
#[derive(Clone)]
pub(crate) struct VipTargets<Address> {
    pub(crate) tcp_ports: Vec<(Vec<u16>, Targets<Address>)>,
    pub(crate) other: Targets<Address>,
}

impl<A: Copy + PartialEq> VipTargets<A> {
    /// Converts the addresses, and leaves out the backends without a result.
    pub(crate) fn filter_map<B>(&self, convert: impl Fn(A) -> Option<B>) -> VipTargets<B> {
        let pools = self.tcp_ports.iter();
        VipTargets {
            tcp_ports: Vec::from_iter(
                pools.map(|(ports, targets)| (ports.clone(), targets.filter_map(&convert))),
            ),
            other: self.other.filter_map(&convert),
        }
    }

    /// Whether the address is a backend of any port.
    pub(crate) fn contains(&self, address: A) -> bool {
        let pools = self
            .tcp_ports
            .iter()
            .map(|(_, targets)| targets)
            .chain([&self.other]);
        pools.flat_map(Targets::addresses).any(|each| each == address)
    }
}

/// The virtual addresses in the kernel's tables.
#[derive(Default)]
pub(crate) struct VipRules(BTreeMap<IpAddr, NftBalancer>);

impl VipRules {
    /// Adds the changes of virtual addresses to a batch.
    pub(crate) fn write(&mut self, batch: &mut Batch, vips: &[Vip<IpAddr>]) {
        for (vip, targets) in vips {
            let (batch, known) = (batch.select(Family::of(*vip)), [Element::member(octets(*vip))]);
            if let Some(targets) = targets {
                let balancer = self.0.entry(*vip).or_insert_with(|| {
                    batch.add(KNOWN, &known);
                    NftBalancer::default()
                });
                balancer.change(batch, &[], plan(*vip, targets));
            } else if let Some(mut balancer) = self.0.remove(vip) {
                batch.delete(KNOWN, &known);
                balancer.change(batch, &[], Plan::default());
            }
        }
    }
}

fn plan(vip: IpAddr, targets: &VipTargets<IpAddr>) -> Plan {
    let (chain, mut plan) = (format!("vip-{vip}").replace(':', "_"), Plan::default());
    for (ports, targets) in &targets.tcp_ports {
        let Some(first) = ports.first() else { continue };
        let keys = ports
            .iter()
            .map(|port| (BY_PORT, address_and_port_key(vip, Protocol::Tcp, *port)));
        plan.add(format!("{chain}-{first}"), keys, Protocol::Tcp, targets.clone());
    }
    let key = std::iter::once((BY_ADDRESS, octets(vip)));
    plan.add(chain, key, Protocol::Tcp, targets.other.clone());
    plan
}

/// Where the virtual addresses are translated.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Network,
    Sandbox,
}

impl Place {
    /// The sets that record which addresses were translated.
    fn records(self) -> &'static [&'static str] {
        match self {
            Self::Network => &[TRANSLATED_UDP],
            Self::Sandbox => &[TRANSLATED, TRANSLATED_UDP],
        }
    }
}

/// Call after [`chains`]. The tables that the batch replaces may have translated connections that are still tracked.
pub(crate) fn record_earlier_connections(batch: &mut Batch, place: Place, nft: &mut Nft) {
    if !matches!(entry_count(nft.socket()), Ok(Some(0))) {
        for set in place.records() {
            let unknown = Element::member(Ipv4Addr::UNSPECIFIED.octets().to_vec());
            batch.select(Family::V4).add(set, &[unknown]);
        }
    }
}

/// The sets and chains of the selected table.
pub(crate) fn chains(batch: &mut Batch, place: Place) {
    let (translate, refuse) = match place {
        Place::Network => (Hook::PREROUTING, Hook::FORWARD),
        Place::Sandbox => (Hook::OUTPUT, Hook::OUTPUT),
    };
    let family = batch.ip_family();
    let address = Field::Address(family);
    batch.set(BY_PORT, &[address, Field::Protocol, Field::Port], Map::Verdicts);
    batch.set(BY_ADDRESS, &[address], Map::Verdicts);
    batch.set(KNOWN, &[address], Map::Set);
    batch.chain(
        "translate",
        Some(Hook {
            kind: "nat",
            number: translate,
            priority: -100,
        }),
    );
    for set in place.records() {
        batch.set(set, &[address], Map::Dynamic(None));
        let called = || rules::destination(family, 0);
        let udp = rules::protocol_is(libc::IPPROTO_UDP as u8).into_iter();
        let remember = [
            called(),
            rules::is_in(KNOWN),
            called(),
            Expr::AddTo { set, key: 0 },
        ];
        batch.rule(
            "translate",
            udp.filter(|_| *set == TRANSLATED_UDP).chain(remember),
        );
    }
    for (key, set) in [
        (&rules::destination_and_port(family)[..], BY_PORT),
        (&[rules::destination(family, 0)], BY_ADDRESS),
    ] {
        batch.rule(
            "translate",
            [key, &[Expr::LookupVerdict { set, key: 0 }]].concat(),
        );
    }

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
    let unserved = [rules::destination(family, 0), rules::is_in(KNOWN)];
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
