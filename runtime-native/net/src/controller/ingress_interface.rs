//! The node's interface on the ingress network, which network managers and cleanup scripts may take down or delete.

use crate::controller::Controller;
use crate::kernel::link::Link;
use crate::networks::network::Devices;
use crate::types::address::Family;
use crate::types::error::Result;

impl Controller {
    /// None if it is missing, or there is no ingress network.
    pub(crate) fn ingress_interface(&mut self) -> Result<Option<Link>> {
        match self.host_ingress(Family::V4).first() {
            Some(interface) => self.links.get(&interface.name),
            None => Ok(None),
        }
    }

    /// Makes the interface again if it has been down, for however short a time: that has deleted its routes and neighbours.
    pub(crate) fn restore_ingress_interface(&mut self) -> Result<()> {
        let Some(id) = self.ingress().next().map(|n| n.record.spec.id().to_owned()) else {
            return Ok(());
        };
        let found = self.ingress_interface()?;
        let has_been_down = |link: &Link| {
            let before = self
                .ingress_link
                .as_ref()
                .filter(|before| before.index == link.index);
            !link.is_up || before.is_some_and(|before| before.carrier_changes != link.carrier_changes)
        };
        if found.as_ref().is_some_and(|link| !has_been_down(link)) {
            self.ingress_link = found;
            return Ok(());
        }
        tracing::warn!(
            "another program has changed the node's interface on the ingress network; making it again"
        );
        let here = self.data_path()?;
        let Some(network) = self.networks.get_mut(&id) else {
            return Ok(());
        };
        if let Devices::Overlay(overlay) = &mut network.devices {
            overlay.reconnect_host(&self.netns, &mut self.links)?;
        }
        network.program(here, &self.silent_nodes)?;
        self.ingress_link = self.ingress_interface()?;
        self.firewall.invalidate();
        self.rebuild_host_table()
    }
}
