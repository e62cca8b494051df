//! How a sandbox relates to the load balancer that it is a backend of.

use serde::{Deserialize, Serialize};

/// The service of an endpoint, whose servers may listen on any of its names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnService {
    /// The balancer of which the endpoint is a backend whenever it is ready.
    pub balancer_id: String,
    /// What the balancer's names mean within the sandbox.
    pub resolution: Resolution,
    /// Whether a server that listens only on this endpoint stays unreachable from the sandbox's other overlay networks.
    pub private: bool,
}

/// What a sandbox gets for the names of its own balancer. Servers bind the first address, and clients try it first.
/// "Usual" is the answer that other sandboxes get.
///
/// | | no other backends | only other backends | one of several backends |
/// |---|---|---|---|
/// | `Replicas` | own | own | own, other backends |
/// | `Balanced` | own; as a backend also usual | usual | usual |
/// | `Fallback` | own | usual | usual |
/// | `Unchanged` | usual | usual | usual |
///
/// A balancer without a virtual address always lists its other backends, since they use its name to find each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resolution {
    /// Real addresses, as under Docker Compose.
    Replicas,
    /// As in Swarm, a starting backend reaches the ready ones, so that it joins their cluster.
    Balanced,
    /// The balancer selects particular backends, such as a primary.
    Fallback,
    /// The sandbox is a client like any other.
    Unchanged,
}
