//! The interface that carries the packets of overlays.

use crate::kernel::host_routes::ETHERNET_MTU;
use crate::kernel::link::Links;
use crate::types::error::Result;
use std::net::Ipv4Addr;

/// What VXLAN adds to a packet.
pub(crate) const OVERHEAD: u32 = 50;

pub(crate) fn link_with(links: &mut Links, address: Ipv4Addr) -> Result<Option<u32>> {
    Ok(links
        .addresses()?
        .into_iter()
        .find_map(|(index, a, _)| (a == address).then_some(index)))
}

/// The MTU of the interface with this node's data-path address. While that is absent it is `last_mtu`. Behind NAT it is that
/// of the uplink, but no more than the internet has.
pub(crate) fn underlay_mtu(links: &mut Links, address: Ipv4Addr, last_mtu: Option<u32>) -> Result<u32> {
    let mtu = match link_with(links, address)? {
        Some(index) => links.mtu(index)?,
        None => last_mtu.unwrap_or_else(|| links.uplink_mtu().min(ETHERNET_MTU)),
    };
    // A VXLAN device does not support the 65536 of the loopback device.
    Ok(mtu.clamp(OVERHEAD + 576, 65_000))
}
