//! The virtual addresses of an overlay network on this node: one table in the overlay's namespace, for all of its containers.
//!
//! The bridge hands packets for a virtual address to the namespace's own IP stack, which translates the destination and routes
//! them back onto the bridge. The source stays, so the backend answers the client directly. These answers must be translated
//! too. The bridge therefore remembers both ends of what was routed, and hands over all packets between such addresses.

use crate::kernel::link::Links;
use crate::kernel::netns::Netns;
use crate::kernel::nft::{BRIDGE, Batch, Element, Expr, Field, Hook, Map, Nft, Verdict, meta, rules};
use crate::kernel::sysctl;
use crate::tables::vip_rules::{self, Place, Vip, VipRules};
use crate::types::address::{Family, Mac, octets};
use crate::types::error::Result;
use crate::types::model::OverlaySpec;
use std::collections::BTreeSet;
use std::net::IpAddr;

const TABLE: &str = "creel_balancer";
/// The hardware address of the bridge itself, the same on all nodes.
const ROUTER: Mac = Mac([2, 0x43, 0, 0, 0, 1]);
/// The sets of the bridge's table, by family: the virtual addresses, and the ends of routed packets.
const VIPS: [&str; 2] = ["virtual", "virtual6"];
const ENDS: [&str; 2] = ["connected", "connected6"];

/// The content of the kernel's tables.
pub(crate) struct SharedBalancer {
    rules: VipRules,
    vips: BTreeSet<IpAddr>,
}

impl SharedBalancer {
    /// Replaces the tables atomically; existing connections keep their translation.
    pub(crate) fn write(nft: &mut Nft, spec: &OverlaySpec, vips: &[Vip<IpAddr>]) -> Result<Self> {
        let mut batch = Batch::of(BRIDGE, TABLE);
        bridge_rules(&mut batch, spec);
        let mut made = Self {
            rules: VipRules::default(),
            vips: BTreeSet::new(),
        };
        for family in families(spec) {
            batch.select(family).restart();
            vip_rules::chains(&mut batch, Place::Network);
        }
        vip_rules::record_earlier_connections(&mut batch, Place::Network, nft);
        made.commit(nft, batch, vips)?;
        Ok(made)
    }

    /// Updates some virtual addresses in one batch. After an error, the tables must be written anew.
    pub(crate) fn change(&mut self, nft: &mut Nft, vips: &[Vip<IpAddr>]) -> Result<()> {
        self.commit(nft, Batch::new(TABLE), vips)
    }

    fn commit(&mut self, nft: &mut Nft, mut batch: Batch, vips: &[Vip<IpAddr>]) -> Result<()> {
        self.rules.write(&mut batch, vips);
        batch.select_bridge();
        for (vip, backends) in vips {
            let (set, element) = (VIPS[Family::of(*vip) as usize], [Element::member(octets(*vip))]);
            match backends {
                Some(_) if self.vips.insert(*vip) => batch.add(set, &element),
                None if self.vips.remove(vip) => batch.delete(set, &element),
                _ => {}
            }
        }
        nft.commit(batch, "write a network's virtual addresses")
    }
}

/// Makes the overlay's namespace route packets from its bridge back onto it, without an address there.
pub(crate) fn start_routing(
    netns: &Netns,
    links: &mut Links,
    bridge: &str,
    spec: &OverlaySpec,
) -> Result<()> {
    let index = links.index(bridge)?;
    links.set_mac(index, ROUTER)?;
    let mut settings = vec![
        ("ipv4/ip_forward".to_owned(), "1"),
        // Each refused datagram gets its answer.
        ("ipv4/icmp_ratemask".to_owned(), "0"),
        // Otherwise a packet outside of the TCP window would pass without translation, and be answered with a reset.
        ("netfilter/nf_conntrack_tcp_be_liberal".to_owned(), "1"),
    ];
    for interface in ["all", bridge] {
        settings.extend(
            ["send_redirects", "rp_filter"].map(|name| (sysctl::interface_setting(interface, name), "0")),
        );
    }
    sysctl::write(netns, &settings)?;
    netns.run(sysctl::extend_conntrack_timeouts_here)?;
    for subnet in spec.subnets() {
        links.add_ip_route(Some((subnet.network.into(), subnet.prefix)), None, index, None)?;
    }
    let Some(ipv6) = spec.ipv6 else { return Ok(()) };
    let settings = [
        // Without a link-local address, the kernel sends no redirects.
        (format!("ipv6/conf/{bridge}/addr_gen_mode"), "1"),
        ("ipv6/conf/all/forwarding".to_owned(), "1"),
        ("ipv6/icmp/ratelimit".to_owned(), "0"),
    ];
    sysctl::write(netns, &settings)?;
    sysctl::enable_ipv6(netns, bridge)?;
    // Errors of ICMPv6 need a sender.
    let lo = links.index("lo")?;
    sysctl::enable_ipv6(netns, "lo")?;
    links.set_up(lo)?;
    links.add_address(lo, ipv6.gateway.into(), 128)?;
    let first = ipv6.address_like(&[spec.subnet], spec.subnet.network);
    links.add_ip_route(Some((first.into(), ipv6.prefix)), None, index, None)
}

fn families(spec: &OverlaySpec) -> impl Iterator<Item = Family> {
    std::iter::once(Family::V4).chain(spec.ipv6.map(|_| Family::V6))
}

/// The table is not replaced like others, because open connections need the ends that it has collected.
fn bridge_rules(batch: &mut Batch, spec: &OverlaySpec) {
    batch.ensure_table();
    let filter = |number| {
        Some(Hook {
            kind: "filter",
            number,
            priority: -200,
        })
    };
    for (chain, hook) in [
        ("hand-over", None),
        ("arriving", filter(Hook::PREROUTING)),
        ("routed", filter(Hook::OUTPUT)),
    ] {
        batch.chain(chain, hook);
        batch.delete_rules(chain);
    }
    if spec.ipv6.is_some() {
        // Routing would lower their hop limit, and then the receiver discards them.
        for kind in [rules::NEIGHBOUR_SOLICITATION, rules::NEIGHBOUR_ADVERTISEMENT] {
            let stays = [Expr::Verdict(Verdict::Accept)];
            batch.rule("hand-over", rules::is_icmp6(kind).into_iter().chain(stays));
        }
    }
    let value = |bytes: &[u8]| Expr::Value {
        into: 0,
        value: bytes.to_vec(),
    };
    batch.rule(
        "hand-over",
        [
            value(&ROUTER.0),
            Expr::SetDestinationMac { from: 0 },
            value(&[libc::PACKET_HOST]),
            Expr::SetMeta {
                key: meta::PKTTYPE,
                from: 0,
            },
        ],
    );
    for family in families(spec) {
        let (vips, ends) = (VIPS[family as usize], ENDS[family as usize]);
        batch.set(vips, &[Field::Address(family)], Map::Set);
        batch.delete_elements(vips);
        batch.set(
            ends,
            &[Field::Address(family)],
            Map::for_addresses_of(spec.subnet),
        );
        let (source, destination) = (rules::source(family, 0), rules::destination(family, 0));
        let mut rule = |chain, parts: &[&[Expr]]| {
            batch.rule(chain, rules::family_is(family).into_iter().chain(parts.concat()));
        };
        let hand_over = [Expr::Verdict(Verdict::Goto("hand-over".into()))];
        let is_in = |load: &Expr, set| [load.clone(), rules::is_in(set)];
        rule(
            "arriving",
            &[&is_in(&destination, ends), &is_in(&source, ends), &hand_over],
        );
        rule("arriving", &[&is_in(&destination, vips), &hand_over]);
        let remember = |load: &Expr| [load.clone(), Expr::AddTo { set: ends, key: 0 }];
        let subnets = spec.prefixes(family);
        for (from, to) in subnets
            .iter()
            .flat_map(|from| subnets.iter().map(move |to| (from, to)))
        {
            rule(
                "routed",
                &[
                    &rules::masked(source.clone(), from, true),
                    &rules::masked(destination.clone(), to, true),
                    &remember(&source),
                    &remember(&destination),
                ],
            );
        }
    }
}
