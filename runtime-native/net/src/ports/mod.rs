//! Reserves published ports, and serves them on IPv6 where the kernel does not.

pub(crate) mod allocator;
mod datagram;
pub(crate) mod ipv6_proxy;
mod port;
mod sockets;
mod udp_flows;
mod upstream;
