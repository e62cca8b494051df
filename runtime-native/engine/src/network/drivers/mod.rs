//! Network drivers: what the networks of each are like, and how their devices are created on the host.

mod bridge;
mod macvlan;
mod overlay;
mod without_interface;

use std::sync::Arc;

use creel_net::Host;

use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::Network;

/// What a container on a network has of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Connection {
    /// An interface, with an address that this node chooses.
    LocalAddress,
    /// An interface, with an address that the managers choose.
    ClusterAddress,
    /// The network namespace of the host.
    Host,
    /// Nothing but its loopback interface.
    Nothing,
}

/// A kind of network.
pub(super) trait NetworkDriver: Send + Sync {
    fn connection(&self) -> Connection;

    /// Whether a network that is not internal has a gateway to the outside. Containers without one get the gateway bridge.
    fn has_gateway(&self) -> bool {
        false
    }

    /// Whether the host has the gateway's address, and so can publish the ports of containers.
    fn is_bridge(&self) -> bool {
        false
    }

    /// Whether the names of containers resolve on a network.
    fn has_names(&self, _network: &Network) -> bool {
        true
    }

    /// Creates a network's devices, or takes over those that exist. Blocks.
    fn create_devices(&self, host: &Host, network: &Network) -> Result<()>;
}

/// The driver of networks that name none.
pub(super) const DEFAULT: &str = "bridge";

/// The driver of this name.
pub(super) fn by_name(name: &str) -> Result<Arc<dyn NetworkDriver>> {
    Ok(match name {
        "bridge" => Arc::new(bridge::Bridge),
        "macvlan" => Arc::new(macvlan::Macvlan),
        "overlay" => Arc::new(overlay::Overlay),
        "host" => Arc::new(without_interface::WithoutInterface(Connection::Host)),
        "null" => Arc::new(without_interface::WithoutInterface(Connection::Nothing)),
        other => {
            let text = format!("could not find plugin {other} in v1 plugin registry: plugin not found");
            return Err(EngineError::new(ErrorCode::NoSuchNetwork, text));
        }
    })
}
