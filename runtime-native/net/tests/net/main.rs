//! Networks on the real kernel, each test in namespaces of its own.

mod announcements;
mod balancing;
mod batches;
mod bridge;
mod common;
mod conntrack;
mod encryption;
mod firewall;
mod ingress_guard;
mod ipv6;
mod large;
mod late_address;
mod macvlan;
mod names;
mod overlaps;
mod overlay;
mod paths;
mod replacement;
mod rulesets;
mod sctp;
mod spoofing;
mod virtual_addresses;
mod visitors;
