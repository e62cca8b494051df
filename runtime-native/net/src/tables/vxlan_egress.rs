//! Keeps unencrypted VXLAN packets of a private network off the public interface. They would follow the default route when the
//! private interface is down or has lost its route.

use crate::kernel::link::Links;
use crate::kernel::nft::{Batch, Expr, Hook, Verdict, meta, rules};
use crate::types::address::{Family, Prefix};
use crate::types::error::Result;
use std::net::Ipv4Addr;
use std::path::Path;

const OUTPUT: &str = "vxlan-output";
const PUBLIC: &str = "vxlan-public";
/// Exists if the kernel has IPsec. Other kernels refuse a rule that asks for it.
const IPSEC_SETTING: &str = "/proc/sys/net/core/xfrm_acq_expires";

/// Includes the shared range, which VPNs such as Tailscale use.
fn private_ranges() -> [Prefix; 4] {
    [(10, 0, 8), (172, 16, 12), (192, 168, 16), (100, 64, 10)]
        .map(|(a, b, length)| Prefix::new(Ipv4Addr::new(a, b, 0, 0), length))
}

fn is_private(address: Ipv4Addr) -> bool {
    private_ranges()
        .iter()
        .any(|range| range.contains(address.into()))
}

/// The default route's interface, if it is public while the data path is private and belongs to another interface.
pub(crate) fn forbidden_link(links: &mut Links, data_path: Ipv4Addr) -> Result<Option<String>> {
    if !is_private(data_path) {
        return Ok(None);
    }
    let (uplink, addresses) = (links.default_route_link()?, links.addresses()?);
    let is_public = addresses.iter().any(|&(index, address, _)| {
        Some(index) == uplink && !is_private(address) && !address.is_link_local()
    });
    if !is_public {
        return Ok(None);
    }
    for (index, _, _) in addresses
        .into_iter()
        .filter(|(_, address, _)| *address == data_path)
    {
        let link = links.by_index(index)?;
        // An address of a loopback or dummy interface is meant to be routed through others.
        if Some(index) == uplink || link.name == "lo" || link.kind == "dummy" {
            return Ok(None);
        }
    }
    uplink.map(|index| Ok(links.by_index(index)?.name)).transpose()
}

/// Drops the packets that match `is_overlay` and leave by `link` for a private address, unless IPsec will encrypt them.
pub(crate) fn write(batch: &mut Batch, is_overlay: &[Expr], link: &str) {
    let equals = |value: &[u8]| Expr::Compare {
        register: 0,
        equal: true,
        value: value.to_vec(),
    };
    batch.chain(PUBLIC, None);
    if Path::new(IPSEC_SETTING).exists() {
        batch.rule(
            PUBLIC,
            [
                Expr::UsesIpsec { into: 0 },
                equals(&[1]),
                Expr::Verdict(Verdict::Accept),
            ],
        );
    }
    for range in private_ranges() {
        let to_range = rules::masked(rules::destination(Family::V4, 0), &range, true);
        batch.rule(PUBLIC, to_range.into_iter().chain([Expr::Verdict(Verdict::Drop)]));
    }
    // After routing, because a rule of the output hook may still choose another interface.
    let hook = Hook {
        kind: "filter",
        number: Hook::POSTROUTING,
        priority: 0,
    };
    batch.chain(OUTPUT, Some(hook));
    let by_link = rules::interface_is(meta::OIFNAME, link);
    let judge = [Expr::Verdict(Verdict::Goto(PUBLIC.into()))];
    batch.rule(OUTPUT, [&by_link[..], is_overlay, &judge[..]].concat());
}
