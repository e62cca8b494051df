//! The nf_tables of a sandbox: the virtual addresses that lead to itself, and return routes to the ingress nodes.

use crate::kernel::nft::{Batch, Expr, Hook, Nft, PacketBytes, TABLE, ct, meta, rules};
use crate::tables::ingress_guard::IngressGuard;
use crate::tables::vip_rules::{self, Place, Vip, VipRules};
use crate::types::address::{Family, Prefix, octets};
use crate::types::error::Result;
use std::net::{IpAddr, Ipv4Addr};

/// The sandbox's endpoint on the ingress network, for one version of IP.
pub(crate) struct IngressEndpoint {
    pub(crate) ifname: String,
    pub(crate) address: IpAddr,
    pub(crate) subnets: Vec<Prefix>,
    /// The source address of replies to unconnected UDP: that of the default route.
    pub(crate) default_source: Option<IpAddr>,
    /// Whether connections from each ingress node are tracked in a zone of their own.
    pub(crate) zones: bool,
}

/// The tables of one sandbox, one for each version of IP on its overlay networks, and their content.
pub(crate) struct SandboxTable {
    /// Kept open, because closing a socket that has changed rules takes about 10 ms.
    pub(crate) nft: Nft,
    /// An entry for each table.
    families: Vec<Family>,
    vips: VipRules,
    stale: bool,
    /// What the table for the ingress network contains; none: unknown, or there is none.
    pub(crate) ingress_guard: Option<IngressGuard>,
}

impl SandboxTable {
    pub(crate) fn new(nft: Nft) -> Self {
        Self {
            nft,
            families: Vec::new(),
            vips: VipRules::default(),
            stale: true,
            ingress_guard: None,
        }
    }

    /// Whether the kernel's table may differ from the recorded content, so that it must be rebuilt.
    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    /// Replaces all tables atomically; existing connections keep their translation.
    pub(crate) fn rebuild(
        &mut self,
        families: &[Family],
        vips: &[Vip<IpAddr>],
        ingress: &[IngressEndpoint],
    ) -> Result<()> {
        let mut batch = Batch::new(TABLE);
        for family in self.families.iter().filter(|known| !families.contains(known)) {
            batch.select(*family).clear();
        }
        let mut written = VipRules::default();
        for family in families {
            batch.select(*family).restart();
            vip_rules::chains(&mut batch, Place::Sandbox);
        }
        vip_rules::record_earlier_connections(&mut batch, Place::Sandbox, &mut self.nft);
        for endpoint in ingress {
            ingress_chains(batch.select(Family::of(endpoint.address)), endpoint);
        }
        written.write(&mut batch, vips);
        self.nft.commit(batch, "write a sandbox's packet rules")?;
        (self.families, self.vips) = (families.to_vec(), written);
        self.stale = false;
        Ok(())
    }

    /// Updates some virtual addresses in one batch.
    pub(crate) fn change(&mut self, vips: &[Vip<IpAddr>]) -> Result<()> {
        let mut batch = Batch::new(TABLE);
        self.vips.write(&mut batch, vips);
        let done = self.nft.commit(batch, "write a sandbox's virtual addresses");
        self.stale = done.is_err();
        done
    }
}

/// Marks connections with the address of the ingress node they come from: the last four bytes of the sender's
/// hardware address (see [`crate::Mac::derived`]). A policy rule for the mark selects the return route.
fn ingress_chains(batch: &mut Batch, ingress: &IngressEndpoint) {
    let family = batch.ip_family();
    let here = || rules::interface_is(meta::IIFNAME, &ingress.ifname).into_iter();
    // A client may use the same port for connections through two nodes, which are then the same to this sandbox. With a zone
    // for each node, the kernel sees the conflict and gives the second one another source port.
    if ingress.zones {
        batch.chain(
            "ingress-zones",
            Some(Hook {
                kind: "filter",
                number: Hook::PREROUTING,
                priority: -300,
            }),
        );
        let node = PacketBytes::link(10, 2).load(0);
        batch.rule(
            "ingress-zones",
            here().chain([node, Expr::SetOriginalZone { from: 0 }]),
        );
    }
    batch.chain(
        "mark-ingress",
        Some(Hook {
            kind: "filter",
            number: Hook::PREROUTING,
            priority: -150,
        }),
    );
    let fresh = rules::any_of(ct::STATE, ct::NEW);
    batch.rule(
        "mark-ingress",
        here()
            .chain(fresh)
            .chain([rules::SENDER.load(0), Expr::SetCtMark { from: 0 }]),
    );
    batch.rule(
        "mark-ingress",
        here().chain([
            Expr::Ct {
                key: ct::MARK,
                into: 0,
            },
            Expr::SetMeta {
                key: meta::MARK,
                from: 0,
            },
        ]),
    );

    batch.chain(
        "mark-replies",
        Some(Hook {
            kind: "route",
            number: Hook::OUTPUT,
            priority: -150,
        }),
    );
    let answer = [
        Expr::Ct {
            key: ct::DIRECTION,
            into: 0,
        },
        Expr::Compare {
            register: 0,
            equal: true,
            value: vec![1],
        },
        Expr::Ct {
            key: ct::MARK,
            into: 0,
        },
        Expr::Compare {
            register: 0,
            equal: false,
            value: vec![0; 4],
        },
        Expr::SetMeta {
            key: meta::MARK,
            from: 0,
        },
    ];
    batch.rule("mark-replies", answer);

    // An unconnected UDP socket takes its source address from the route before the mark is set. For clients on the
    // ingress network itself, that address is right.
    if let Some(source) = ingress.default_source {
        batch.chain(
            "udp-source",
            Some(Hook {
                kind: "nat",
                number: Hook::PREROUTING,
                priority: -100,
            }),
        );
        let udp = rules::protocol_is(libc::IPPROTO_UDP as u8);
        let outside = |subnet| rules::masked(rules::source(family, 0), subnet, false);
        let outside = ingress.subnets.iter().flat_map(outside);
        let mine = [
            rules::destination(family, 0),
            Expr::Compare {
                register: 0,
                equal: true,
                value: octets(ingress.address),
            },
            Expr::Value {
                into: 0,
                value: octets(source),
            },
            Expr::Dnat {
                address: 0,
                port: None,
            },
        ];
        batch.rule("udp-source", here().chain(udp).chain(outside).chain(mine));
    }
}

/// The mark and routing table for return routes to the node with this ingress address.
pub(crate) fn return_mark(node: Ipv4Addr) -> u32 {
    u32::from_ne_bytes(node.octets())
}
