//! Reads the IPv4 routes of the node.

use crate::kernel::link::Links;
use crate::kernel::netlink::Message;
use crate::kernel::netlink::replies::{self, attribute};
use crate::types::address::Subnet;
use crate::types::error::{Context, Result};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::RouteNetlinkMessage::GetRoute;
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteMetric, RouteProtocol, RouteScope, RouteType,
};
use std::net::Ipv4Addr;

/// The routing table of the ingress network.
pub(crate) const INGRESS_TABLE: u32 = 4789;
/// That of the paths of IPv6 visitors.
pub(crate) const VISITOR_TABLE: u32 = 4790;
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

fn link_of(route: &RouteMessage) -> Option<u32> {
    attribute!(route.attributes, RouteAttribute::Oif).copied()
}

impl Links {
    /// The route to an address, or all routes.
    fn routes(&mut self, to: Option<Ipv4Addr>) -> Result<impl Iterator<Item = RouteMessage> + use<>> {
        let mut request = RouteMessage::default();
        request.header.address_family = AddressFamily::Inet;
        if let Some(address) = to {
            request.header.destination_prefix_length = 32;
            request.attributes = vec![RouteAttribute::Destination(address.into())];
        }
        let found = self
            .socket
            .query(Message::route(GetRoute(request), 0), to.is_none());
        let found = found.context(|| "list the routes".into())?;
        Ok(found
            .into_iter()
            .filter_map(|(_, payload)| replies::route(&payload)))
    }

    /// The link of the IPv4 default route in the main table.
    pub fn default_route_link(&mut self) -> Result<Option<u32>> {
        let mut defaults = self
            .routes(None)?
            .filter(|it| it.header.destination_prefix_length == 0 && it.header.table == libc::RT_TABLE_MAIN);
        Ok(defaults.find_map(|route| link_of(&route)))
    }

    /// The namespace's IPv4 routes, without default routes and that of the ingress network.
    pub fn ip_routes(&mut self) -> Result<Vec<IpRoute>> {
        let convert = |route: RouteMessage| {
            let RouteAddress::Inet(network) = attribute!(route.attributes, RouteAttribute::Destination)?
            else {
                return None;
            };
            let prefix = route.header.destination_prefix_length;
            let is_ingress = route.attributes.contains(&RouteAttribute::Table(INGRESS_TABLE));
            (prefix >= WIDEST && route.header.kind == RouteType::Unicast && !is_ingress).then(|| IpRoute {
                subnet: Subnet::new(*network, prefix),
                on_link: route.header.scope == RouteScope::Link,
            })
        };
        Ok(self.routes(None)?.filter_map(convert).collect())
    }

    /// The MTU of the route or interface by which the node reaches the outside; that of Ethernet if there is none.
    pub(crate) fn uplink_mtu(&mut self) -> u32 {
        let mtu = self.routes(Some(ELSEWHERE)).ok().and_then(|mut found| {
            let route = found.next()?;
            let metrics = attribute!(route.attributes, RouteAttribute::Metrics);
            let own = metrics.and_then(|metrics| attribute!(metrics, RouteMetric::Mtu).copied());
            own.or_else(|| self.mtu(link_of(&route)?).ok())
        });
        mtu.unwrap_or(ETHERNET_MTU)
    }

    /// Whether the main table has the route that the kernel adds for a link's address in this subnet.
    pub(crate) fn has_subnet_route(&mut self, index: u32, subnet: Subnet) -> Result<bool> {
        Ok(self.routes(None)?.any(|route| {
            route.header.table == libc::RT_TABLE_MAIN
                && route.header.protocol == RouteProtocol::Kernel
                && route.header.destination_prefix_length == subnet.prefix
                && link_of(&route) == Some(index)
        }))
    }
}
