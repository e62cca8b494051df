//! Reserves published ports, and serves those on `::1`.

pub(crate) mod allocator;
mod datagram;
pub(crate) mod ipv6_proxy;
