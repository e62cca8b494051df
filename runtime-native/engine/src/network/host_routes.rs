//! The host's own routes, which the subnets of networks should not overlap.

use creel_net::Subnet;

use super::ipam::parse_subnet;
use super::{Networks, net_error};
use crate::error::Result;

impl Networks {
    /// The destinations of the host's routes, without the routes of Creel's own networks.
    pub fn host_routes(&self) -> Result<Vec<Subnet>> {
        let routes = self.host.ip_routes().map_err(net_error)?;
        let mut routes: Vec<_> = routes.iter().map(|route| route.subnet).collect();
        for entry in self.all().iter().filter(|e| e.is_bridge()) {
            let own = parse_subnet(&entry.record.subnet).ok();
            // Only one: the host may have its own route to the same subnet.
            if let Some(position) = routes.iter().position(|route| Some(*route) == own) {
                routes.remove(position);
            }
        }
        Ok(routes)
    }

    /// The subnet of the ingress network and a route that it overlaps. Tasks are on this network without asking for it.
    pub fn ingress_overlap(&self, routes: &[Subnet]) -> Option<(Subnet, Subnet)> {
        let ingress = self.all().into_iter().find(|entry| entry.record.ingress)?;
        let subnet = parse_subnet(&ingress.record.subnet).ok()?;
        Some((subnet, *routes.iter().find(|route| route.overlaps(&subnet))?))
    }
}
