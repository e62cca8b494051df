//! Reserves published ports, and serves those on `::1`.

pub(crate) mod allocator;
pub(crate) mod loopback_proxy;
