//! Networks whose devices another program creates: it provides an interface for each endpoint, and gets it back afterwards.

use crate::controller::Controller;
use crate::kernel::sysctl;
use crate::types::error::Result;
use crate::types::model::{Endpoint, ExternalLink};

impl Controller {
    /// Moves the interface into the endpoint's sandbox, and sets it up.
    pub(crate) fn take_link(&mut self, endpoint: &Endpoint, link: &ExternalLink) -> Result<()> {
        let ipv6 = self.networks[&endpoint.network_id].record.spec.ipv6();
        let sandbox = self.sandboxes.get_mut(&endpoint.sandbox).expect("checked");
        let outer = self.links.index(&link.name)?;
        self.links
            .move_to(outer, &sandbox.netns, Some(&endpoint.ifname))?;
        let inner = sandbox.links.index(&endpoint.ifname)?;
        // Not every kind of interface can change its hardware address.
        if let Some(mac) = endpoint.mac
            && sandbox
                .links
                .get(&endpoint.ifname)?
                .is_some_and(|found| found.mac != Some(mac))
        {
            sandbox.links.set_mac(inner, mac)?;
        }
        if !endpoint.no_ipv4 {
            sandbox
                .links
                .add_address(inner, endpoint.address.into(), link.prefix)?;
        }
        if let Some((address, ipv6)) = endpoint.address6.zip(ipv6) {
            sysctl::enable_ipv6(&sandbox.netns, &endpoint.ifname)?;
            sandbox.links.add_address(inner, address.into(), ipv6.prefix)?;
        }
        sandbox.links.set_up(inner)?;
        // Those on the link first: they may lead to the next hop of others.
        let (direct, others): (Vec<_>, Vec<_>) = link.routes.iter().partition(|(_, hop)| hop.is_none());
        for &(destination, hop) in direct.into_iter().chain(others) {
            sandbox.links.add_ip_route(Some(destination), hop, inner, None)?;
        }
        Ok(())
    }

    /// Moves the interface of an endpoint back to the host, if it is another program's and still exists.
    pub(crate) fn return_link(&mut self, endpoint: &Endpoint) {
        let (Some(link), Some(sandbox)) = (&endpoint.external, self.sandboxes.get_mut(&endpoint.sandbox))
        else {
            return;
        };
        if let Ok(index) = sandbox.links.index(&endpoint.ifname)
            && let Err(error) = sandbox.links.move_to(index, &self.netns, Some(&link.name))
        {
            tracing::warn!(interface = link.name, %error, "cannot move an interface back to the host");
        }
    }
}
