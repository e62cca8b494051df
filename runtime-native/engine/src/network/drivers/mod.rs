//! Network drivers: what the networks of each are like, and how their devices are created on the host.

mod bridge;
mod macvlan;
mod overlay;
mod plugin;
mod without_interface;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use creel_net::{ExternalLink, Host, PublishedPort};

use super::addresses::Addresses;
use crate::error::Result;
use crate::plugin::{Held, PluginAccess};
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

/// How containers on a network that is not internal reach the outside.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Egress {
    /// By the network's gateway.
    Gateway,
    /// By the gateway bridge, unless another of their networks has a gateway.
    GatewayBridge,
    None,
}

/// An endpoint that is about to be created.
pub(super) struct NewEndpoint<'a> {
    pub(super) id: &'a str,
    /// The network namespace of its container.
    pub(super) sandbox: PathBuf,
    pub(super) options: &'a HashMap<String, String>,
    pub(super) ports: &'a [PublishedPort],
}

/// A kind of network.
#[tonic::async_trait]
pub(super) trait NetworkDriver: Send + Sync {
    fn connection(&self) -> Connection;

    fn egress(&self) -> Egress;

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

    /// Whether the driver is another program, which may take long.
    fn is_plugin(&self) -> bool {
        false
    }

    /// Called once for a new network, when it has its subnets. `held` gets what has to be undone when it is removed.
    async fn announce(&self, _network: &Network, _held: &mut Held) -> Result<()> {
        Ok(())
    }

    /// Provides the interface of an endpoint, and the addresses that are missing; none if creel-net creates the interface.
    /// `held` gets what has to be undone when the endpoint is removed.
    async fn join(
        &self,
        _network: &Network,
        _endpoint: NewEndpoint<'_>,
        _addresses: &mut Addresses,
        _held: &mut Held,
    ) -> Result<Option<ExternalLink>> {
        Ok(None)
    }
}

/// The driver of networks that name none.
pub(super) const DEFAULT: &str = "bridge";

/// The driver of this name. An unknown name is that of a plugin, which need not exist now.
pub(super) fn by_name(name: &str, plugins: &PluginAccess) -> Arc<dyn NetworkDriver> {
    match name {
        "bridge" => Arc::new(bridge::Bridge),
        "macvlan" => Arc::new(macvlan::Macvlan),
        "overlay" => Arc::new(overlay::Overlay),
        "host" => Arc::new(without_interface::WithoutInterface(Connection::Host)),
        "null" => Arc::new(without_interface::WithoutInterface(Connection::Nothing)),
        other => Arc::new(plugin::PluginDriver::new(other, plugins.directory.clone())),
    }
}
