//! One network in memory.

use std::sync::{Arc, Mutex};

use super::Networks;
use super::addresses::Addresses;
use super::drivers::{Connection, Egress, NetworkDriver};
use super::ipam::AddressPool;
use crate::error::Result;
use crate::plugin::Held;
use crate::proto::{Network, NetworkAttachment};

/// One network.
pub struct Entry {
    pub record: Network,
    pub(super) driver: Arc<dyn NetworkDriver>,
    pub(super) ipam: Box<dyn IpamDriver>,
    /// The addresses that this node gives to containers; the managers allocate those of overlay networks.
    pub(super) pool: Option<Mutex<AddressPool>>,
    pub(super) pool6: Option<Mutex<AddressPool>>,
}

impl Entry {
    /// Whether container names resolve on this network.
    pub fn has_names(&self) -> bool {
        self.driver.has_names(&self.record)
    }

    /// Whether containers get an interface on this network. Otherwise it is their only one.
    pub fn has_interface(&self) -> bool {
        !matches!(self.driver.connection(), Connection::Host | Connection::Nothing)
    }

    /// Whether containers on this network share the host's.
    pub fn is_host(&self) -> bool {
        self.driver.connection() == Connection::Host
    }

    /// Whether a plugin takes part in connecting containers.
    pub(super) fn has_plugin(&self) -> bool {
        self.driver.is_plugin() || self.record.ipam_driver.is_some()
    }

    /// Whether the host is the gateway.
    pub fn is_bridge(&self) -> bool {
        self.driver.is_bridge()
    }

    pub(super) fn can_publish(&self) -> bool {
        self.is_bridge() && !self.record.internal
    }

    /// Whether the network has an IPv4 gateway to the outside.
    pub(super) fn has_ipv4_egress(&self) -> bool {
        self.driver.egress() == Egress::Gateway && !self.record.internal && !self.record.no_ipv4
    }

    /// Whether containers are to reach the outside, although the network has no gateway. The ingress network only brings in
    /// requests to published ports.
    pub(super) fn needs_gateway_bridge(&self) -> bool {
        self.driver.egress() == Egress::GatewayBridge && !self.record.internal && !self.record.ingress
    }
}

/// Manages addresses. `held` gets what has to be given back when the network or the endpoint is removed.
#[tonic::async_trait]
pub(super) trait IpamDriver: Send + Sync {
    /// Chooses the subnets and gateways of a new network, unless the engine does that.
    async fn request_subnets(&self, _network: &mut Network, _held: &mut Held) -> Result<()> {
        Ok(())
    }

    /// Adds the addresses of an endpoint: those that are wanted, or free ones.
    async fn allocate(
        &self,
        networks: &Networks,
        entry: &Entry,
        wanted: &NetworkAttachment,
        addresses: &mut Addresses,
        held: &mut Held,
    ) -> Result<()>;
}
