//! Gives an overlay network that is in use a second subnet. Both are on one link, so no container changes its address.

use crate::controller::Controller;
use crate::networks::network::Devices;
use crate::networks::spec::Spec;
use crate::sandboxes::sandbox::Sandbox;
use crate::types::address::Subnet;
use crate::types::error::Result;
use crate::types::model::Endpoint;

impl Controller {
    /// Every step can be repeated, and is until the network has been saved with the subnet.
    pub(crate) fn add_subnet(&mut self, id: &str, subnet: Subnet) -> Result<()> {
        self.set_second_subnet(id, Some(subnet));
        self.use_subnets(id)
            .inspect_err(|_| self.set_second_subnet(id, None))
    }

    fn set_second_subnet(&mut self, id: &str, subnet: Option<Subnet>) {
        if let Some(network) = self.networks.get_mut(id)
            && let (Spec::Overlay(spec), Devices::Overlay(overlay)) =
                (&mut network.record.spec, &mut network.devices)
        {
            spec.second_subnet = subnet;
            overlay.set_second_subnet(subnet);
        }
    }

    fn use_subnets(&mut self, id: &str) -> Result<()> {
        self.guard_network(id)?;
        self.program(id)?;
        self.route_ingress();
        let subnets = self.networks[id].record.spec.subnets();
        for name in self.sandboxes_on(id) {
            let sandbox = self.sandboxes.get_mut(&name).expect("was just listed");
            let endpoint = sandbox.endpoint(id).expect("it is connected").clone();
            sandbox.route_other_subnets(&endpoint, &subnets)?;
            self.rebuild_sandbox(&name)?;
        }
        self.save_network(id)
    }
}

impl Sandbox {
    /// The kernel makes only the route to the subnet of the endpoint's own address.
    pub(crate) fn route_other_subnets(&mut self, endpoint: &Endpoint, subnets: &[Subnet]) -> Result<()> {
        for subnet in subnets
            .iter()
            .filter(|it| !endpoint.no_ipv4 && !it.contains(endpoint.address))
        {
            // A privileged container may have renamed or removed its interface.
            let Some(link) = self.links.get(&endpoint.ifname)? else {
                break;
            };
            let destination = (subnet.network.into(), subnet.prefix);
            self.links
                .add_ip_route(Some(destination), None, link.index, None)?;
        }
        Ok(())
    }
}
