//! Reads the IPv4 routes of the node.

use crate::address::Subnet;
use crate::error::{Context, Result};
use crate::ingress_routes;
use crate::link::Links;
use crate::netlink::{Attributes, Message, attributes};
use std::net::Ipv4Addr;

const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_METRICS: u16 = 8;
const RTA_TABLE: u16 = 15;
const RTAX_MTU: u16 = 2;
/// Routes to more than a class A network are parts of a default route, such as 0.0.0.0/1 and 128.0.0.0/1 of a VPN.
const WIDEST: u8 = 8;
/// An address for documentation, so only a default route leads there. Nothing is sent to it.
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 255);
/// Interfaces have this MTU unless it is set.
pub(crate) const ETHERNET_MTU: u32 = 1500;

/// A route of the node that is no default route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IpRoute {
    /// Its destination.
    pub subnet: Subnet,
    /// Whether the node is on that network itself, with no router between.
    pub on_link: bool,
}

impl IpRoute {
    /// Whether a bridge cannot have this subnet. It may have a part of what is behind a router, as with Docker.
    pub fn excludes(&self, subnet: Subnet) -> bool {
        self.subnet.overlaps(&subnet) && (self.on_link || self.subnet.prefix >= subnet.prefix)
    }
}

fn request(prefix: u8) -> Message {
    let mut fixed = [0u8; 12];
    (fixed[0], fixed[1]) = (libc::AF_INET as u8, prefix);
    Message::new(libc::RTM_GETROUTE, 0, &fixed)
}

impl Links {
    fn all_routes(&mut self) -> Result<impl Iterator<Item = Vec<u8>> + use<>> {
        let found = self
            .socket
            .query(request(0), true)
            .context(|| "list the routes".into())?;
        Ok(found.into_iter().map(|(_, p)| p).filter(|p| p.len() >= 12))
    }

    /// The link of the IPv4 default route in the main table.
    pub fn default_route_link(&mut self) -> Result<Option<u32>> {
        let mut defaults = self
            .all_routes()?
            .filter(|p| p[1] == 0 && p[4] == libc::RT_TABLE_MAIN);
        Ok(defaults.find_map(|p| Attributes::parse(&p[12..]).u32(RTA_OIF)))
    }

    /// The namespace's IPv4 routes, without default routes and that of the ingress network.
    pub fn ip_routes(&mut self) -> Result<Vec<IpRoute>> {
        let parse = |p: Vec<u8>| {
            let attributes = Attributes::parse(&p[12..]);
            let bytes: [u8; 4] = attributes.get(RTA_DST)?.try_into().ok()?;
            (attributes.u32(RTA_TABLE) != Some(ingress_routes::TABLE)).then(|| IpRoute {
                subnet: Subnet::new(bytes.into(), p[1]),
                on_link: p[6] == libc::RT_SCOPE_LINK,
            })
        };
        let routes = self
            .all_routes()?
            .filter(|p| p[1] >= WIDEST && p[7] == libc::RTN_UNICAST);
        Ok(routes.filter_map(parse).collect())
    }

    /// The MTU of the route or interface by which the node reaches the outside; that of Ethernet if there is none.
    pub(crate) fn uplink_mtu(&mut self) -> u32 {
        let mut m = request(32);
        m.attribute(RTA_DST, &ELSEWHERE.octets());
        let found = self.socket.query(m, false).unwrap_or_default();
        let mtu = found.first().and_then(|(_, p)| {
            let route = Attributes::parse(p.get(12..)?);
            let own = route
                .get(RTA_METRICS)
                .and_then(|m| Attributes::parse(m).u32(RTAX_MTU));
            own.or_else(|| self.mtu(route.u32(RTA_OIF)?).ok())
        });
        mtu.unwrap_or(ETHERNET_MTU)
    }

    /// Deletes the routes that the kernel has added for the IPv4 addresses of a link.
    pub(crate) fn delete_kernel_routes(&mut self, index: u32) -> Result<()> {
        for route in self.all_routes()?.filter(|p| p[5] == libc::RTPROT_KERNEL) {
            if Attributes::parse(&route[12..]).u32(RTA_OIF) != Some(index) {
                continue;
            }
            let mut m = Message::new(libc::RTM_DELROUTE, 0, &[&route[..8], &[0; 4]].concat());
            for (kind, value) in attributes(&route[12..]) {
                m.attribute(kind, value);
            }
            self.socket
                .request(m)
                .context(|| format!("delete a route of link {index}"))?;
        }
        Ok(())
    }
}
