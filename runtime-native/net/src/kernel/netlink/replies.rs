//! Parses the replies of rtnetlink, one attribute at a time. netlink-packet-route rejects a whole message for one attribute that it
//! cannot read, such as a route's congestion control, and that would hide the route.

use netlink_packet_core::{NlaBuffer, NlasIterator, Parseable, ParseableParametrized};
use netlink_packet_route::address::{AddressAttribute, AddressHeader, AddressMessage, AddressMessageBuffer};
use netlink_packet_route::link::{
    InfoKind, LinkAttribute, LinkHeader, LinkInfo, LinkMessage, LinkMessageBuffer,
};
use netlink_packet_route::route::{
    RouteAttribute, RouteHeader, RouteLwEnCapType, RouteMessage, RouteMessageBuffer, RouteMetric,
};
use netlink_packet_route::rule::{RuleAttribute, RuleHeader, RuleMessage, RuleMessageBuffer};

/// A reference to the value of the first attribute of this variant.
macro_rules! attribute {
    ($list:expr, $variant:path) => {
        $list.iter().find_map(|each| match each {
            $variant(value) => Some(value),
            _ => None,
        })
    };
}
pub(crate) use attribute;

fn readable<T>(bytes: &[u8], parse: impl Fn(&NlaBuffer<&[u8]>) -> Option<T>) -> Vec<T> {
    NlasIterator::new(bytes)
        .map_while(Result::ok)
        .filter_map(|each| parse(&each))
        .collect()
}

/// Only with the attributes that this crate uses: statistics and settings are most of the message.
pub(crate) fn link(payload: &[u8]) -> Option<LinkMessage> {
    let (buffer, mut link) = (
        LinkMessageBuffer::new_checked(&payload).ok()?,
        LinkMessage::default(),
    );
    link.header = LinkHeader::parse(&buffer).ok()?;
    link.attributes = readable(buffer.payload(), |each| match each.kind() {
        libc::IFLA_LINKINFO => {
            let kind = readable(each.value(), |info| {
                InfoKind::parse(info).ok().map(LinkInfo::Kind)
            });
            Some(LinkAttribute::LinkInfo(kind))
        }
        libc::IFLA_IFNAME | libc::IFLA_ADDRESS | libc::IFLA_MTU | libc::IFLA_CARRIER_CHANGES => {
            LinkAttribute::parse_with_param(each, link.header.interface_family).ok()
        }
        _ => None,
    });
    Some(link)
}

pub(crate) fn address(payload: &[u8]) -> Option<AddressMessage> {
    let (buffer, mut address) = (
        AddressMessageBuffer::new_checked(&payload).ok()?,
        AddressMessage::default(),
    );
    address.header = AddressHeader::parse(&buffer).ok()?;
    address.attributes = readable(buffer.payload(), |each| AddressAttribute::parse(each).ok());
    Some(address)
}

pub(crate) fn route(payload: &[u8]) -> Option<RouteMessage> {
    let (buffer, mut route) = (
        RouteMessageBuffer::new_checked(&payload).ok()?,
        RouteMessage::default(),
    );
    route.header = RouteHeader::parse(&buffer).ok()?;
    let context = (
        route.header.address_family,
        route.header.kind,
        RouteLwEnCapType::None,
    );
    route.attributes = readable(buffer.payload(), |each| match each.kind() {
        libc::RTA_METRICS => {
            let metrics = readable(each.value(), |metric| RouteMetric::parse(metric).ok());
            Some(RouteAttribute::Metrics(metrics))
        }
        _ => RouteAttribute::parse_with_param(each, context).ok(),
    });
    Some(route)
}

pub(crate) fn rule(payload: &[u8]) -> Option<RuleMessage> {
    let (buffer, mut rule) = (
        RuleMessageBuffer::new_checked(&payload).ok()?,
        RuleMessage::default(),
    );
    rule.header = RuleHeader::parse(&buffer).ok()?;
    rule.attributes = readable(buffer.payload(), |each| RuleAttribute::parse(each).ok());
    Some(rule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::netlink::encode;
    use netlink_packet_core::DefaultNla;

    #[test]
    fn a_route_with_a_congestion_control_keeps_its_mtu() {
        const RTAX_CC_ALGO: u16 = 16;
        let algorithm = RouteMetric::Other(DefaultNla::new(RTAX_CC_ALGO, b"cubic\0".into()));
        let mut sent = RouteMessage::default();
        sent.attributes = vec![RouteAttribute::Metrics(vec![algorithm, RouteMetric::Mtu(1400)])];
        let read = route(&encode(&sent)).unwrap();
        assert_eq!(
            read.attributes,
            [RouteAttribute::Metrics(vec![RouteMetric::Mtu(1400)])]
        );
    }
}
