//! A node's network: sandboxes, bridges, overlays, virtual addresses, published ports and names, straight
//! by netlink. [`Host`] is the entry point; [`link`] is a toolkit for others who build networks out of namespaces.

mod address;
mod background;
mod client_activity;
mod conntrack;
mod conntrack_limit;
mod conntrack_upgrade;
mod controller;
mod dns;
mod dns_records;
mod encryption;
mod endpoint;
mod error;
mod external;
mod firewall;
mod gateway;
mod host;
mod host_listeners;
mod host_routes;
mod host_rules;
mod host_table;
mod ingress_filter;
mod ingress_guard;
mod ingress_interface;
mod ingress_routes;
mod ingress_rules;
mod ip_route;
pub mod link;
mod listening_ports;
mod loopback_proxy;
mod model;
mod netlink;
pub mod netns;
mod netns_pool;
mod network;
mod nft;
mod nft_balancer;
mod node_probe;
mod overlay;
mod packet_rules;
mod peer_keys;
mod port_allocator;
mod probe_listener;
mod reachability;
mod record_store;
mod restore;
mod return_routes;
mod sandbox;
mod sandbox_table;
mod second_subnet;
mod shared_balancer;
mod sock_diag;
mod spoof_guard;
mod sysctl;
mod tunnel;
mod update;
mod vip_rules;
mod vxlan_egress;
mod vxlan_filter;

pub use address::{Mac, Subnet};
pub use client_activity::{ClientActivity, client_activity};
pub use error::{Error, Kind, Result};
pub use external::{ExternalLink, ExternalSpec};
pub use gateway::gateway_order;
pub use host::Host;
pub use host_listeners::{HostListener, host_listeners};
pub use host_routes::IpRoute;
pub use listening_ports::listening_ports;
pub use model::{
    Backend, Balancer, BridgeSpec, DnsConfig, Endpoint, HostConfig, IngressPort, Ipv6Gateway, MacvlanMode,
    MacvlanSpec, OverlaySpec, Peer, Protocol, PublishedPort, Update,
};
pub use node_probe::NodePath;
pub use peer_keys::{PresharedKey, PublicKey};
pub use sysctl::has_ipv6;
pub use tunnel::run_tunnel;
