//! A change of a network's peers and load balancers.

use crate::types::balancer::Balancer;
use crate::types::model::Peer;
use crate::types::peer_keys::AnnouncementKeys;
use std::net::Ipv4Addr;

/// An update of a network's peers and balancers: `full` replaces all of them.
#[derive(Clone, Debug, Default)]
pub struct Update {
    /// Whether peers and balancers that are not listed here are removed.
    pub full: bool,
    /// Balancers to add or replace.
    pub set: Vec<Balancer>,
    /// Ids of balancers to remove.
    pub remove: Vec<String>,
    /// Peers to add or replace.
    pub set_peers: Vec<Peer>,
    /// Addresses of peers to remove.
    pub remove_peers: Vec<Ipv4Addr>,
    /// Replaces the keys for announcements; `None` keeps them.
    pub announcement_keys: Option<AnnouncementKeys>,
}
