//! Finds out what the programs of a namespace do on the network.

pub(crate) mod client_activity;
pub(crate) mod conntrack_limit;
pub(crate) mod conntrack_usage;
pub(crate) mod host_listeners;
pub(crate) mod listening_ports;
pub(crate) mod open_connections;
mod socket_owners;
