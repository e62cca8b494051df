//! The node's table for the [paths](crate::types::visitor::Path) of IPv6 visitors. It balances the proxy's connections like any
//! other connection to a published port, and lets nothing else use the paths.

use crate::kernel::nft::{Batch, Element, Expr, Field, Hook, Map, Nft, Verdict, ct, meta, rules};
use crate::tables::ingress_balancer::{IngressBalancer, IngressTargets};
use crate::types::address::{Family, Prefix};
use crate::types::error::Result;
use crate::types::visitor::{Path, paths};
use std::net::Ipv4Addr;

const TABLE: &str = "creel_visitors";
const GUARD: &str = "guard";
const OUTPUT: &str = "output";
const PUBLISH: &str = "publish";

/// What the kernel's table contains.
pub(crate) struct VisitorTable {
    balancer: IngressBalancer,
}

fn batch() -> Batch {
    Batch::of(Family::V6.number(), TABLE)
}

impl VisitorTable {
    /// Replaces the table. `links` are the node's interfaces on the paths.
    pub(crate) fn write<'a>(
        nft: &mut Nft,
        links: impl Iterator<Item = &'a String>,
        backends: &[IngressTargets],
    ) -> Result<Self> {
        let (mut batch, family) = (batch(), Family::V6);
        batch.restart();
        batch.set("links", &[Field::Interface], Map::Set);
        let links = links.map(|name| Element::member(rules::interface_key(name)));
        batch.add("links", &links.collect::<Vec<_>>());
        for (chain, kind, number, priority) in [
            (GUARD, "filter", Hook::PREROUTING, -150),
            (OUTPUT, "nat", Hook::OUTPUT, -100),
        ] {
            let hook = Hook {
                kind,
                number,
                priority,
            };
            batch.chain(chain, Some(hook));
        }
        let known = rules::any_of(ct::STATE, ct::ESTABLISHED | ct::RELATED);
        batch.rule(GUARD, known.into_iter().chain([Expr::Verdict(Verdict::Accept)]));
        for stranger in [
            &rules::interface_in(meta::IIFNAME, "links", false)[..],
            &rules::masked(rules::source(family, 0), &paths(), true),
            &rules::masked(rules::destination(family, 0), &paths(), true),
        ] {
            batch.rule(GUARD, [stranger, &[Expr::Verdict(Verdict::Drop)]].concat());
        }

        batch.chain(PUBLISH, None);
        let loopback = Prefix::new(Path::Ingress.address(Ipv4Addr::new(127, 0, 0, 0)), 96 + 8);
        let to_node = rules::masked(rules::destination(family, 0), &loopback, true);
        let publish = Expr::Verdict(Verdict::Jump(PUBLISH.into()));
        for last in [publish, Expr::Verdict(Verdict::Drop)] {
            batch.rule(OUTPUT, to_node.iter().cloned().chain([last]));
        }
        let mut balancer = IngressBalancer::create(&mut batch, PUBLISH);
        balancer.update(&mut batch, backends, |_| true);
        nft.commit(batch, "write the rules for IPv6 visitors")?;
        Ok(Self { balancer })
    }

    /// Changes only what differs. After an error, the table must be replaced.
    pub(crate) fn balance(&mut self, nft: &mut Nft, backends: &[IngressTargets]) -> Result<()> {
        let mut batch = batch();
        self.balancer.update(&mut batch, backends, |_| true);
        nft.commit(batch, "write the ports for IPv6 visitors")
    }

    /// The interfaces in the kernel's table; none if there is no table.
    pub(crate) fn links(nft: &mut Nft) -> Result<Option<Vec<String>>> {
        let name = |link: &Element| {
            String::from_utf8_lossy(&link.key)
                .trim_end_matches('\0')
                .to_owned()
        };
        let links = nft.members(Family::V6.number(), TABLE, "links")?;
        Ok(links.map(|links| links.iter().map(name).collect()))
    }

    pub(crate) fn clear(nft: &mut Nft) -> Result<()> {
        let mut batch = batch();
        batch.clear();
        nft.commit(batch, "remove the rules for IPv6 visitors")
    }
}
