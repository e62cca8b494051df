//! Addresses, routes, policy rules and neighbours of a namespace.

use crate::address::{Family, Mac, Prefix, Subnet, octets};
use crate::error::{Context, Result};
use crate::link::Links;
use crate::netlink::{Attributes, Message};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const IFA_F_NODAD: u8 = 2;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const IFA_BROADCAST: u16 = 4;
const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const RTA_TABLE: u16 = 15;
const FRA_PRIORITY: u16 = 6;
const FRA_FWMARK: u16 = 10;
const FRA_TABLE: u16 = 15;
const FRA_IP_PROTO: u16 = 22;
const FRA_SPORT_RANGE: u16 = 23;
const NDA_DST: u16 = 1;
const NDA_LLADDR: u16 = 2;
const NUD_NOARP: u16 = 0x40;
const NUD_PERMANENT: u16 = 0x80;
const NTF_SELF: u8 = 2;
const NTF_MASTER: u8 = 4;
const RTPROT_STATIC: u8 = 4;
const RTNH_F_ONLINK: u32 = 4;
/// Priorities of rules: that of the local table has 0, that of the main table 32766.
const BEFORE_MAIN: u32 = 1000;
const AFTER_MAIN: u32 = 40000;

/// The packets of a policy rule.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Selector {
    /// Those with this mark.
    Mark(u32),
    /// UDP from this port, if the main table has no route.
    UnroutedUdp(u16),
}

impl Links {
    /// Adds an address to a link.
    pub fn add_address(&mut self, index: u32, address: IpAddr, prefix: u8) -> Result<()> {
        // Nobody else has the address, so it can be used without a search for duplicates.
        let flags = if address.is_ipv6() { IFA_F_NODAD } else { 0 };
        let scope = if address.is_loopback() {
            libc::RT_SCOPE_HOST
        } else {
            libc::RT_SCOPE_UNIVERSE
        };
        let mut fixed = vec![family(address), prefix, flags, scope];
        fixed.extend_from_slice(&index.to_ne_bytes());
        let mut m = Message::new(
            libc::RTM_NEWADDR,
            libc::NLM_F_CREATE | libc::NLM_F_REPLACE,
            &fixed,
        );
        m.attribute(IFA_LOCAL, &octets(address))
            .attribute(IFA_ADDRESS, &octets(address));
        if let (IpAddr::V4(v4), true) = (address, prefix < 31) {
            m.attribute(IFA_BROADCAST, &Subnet::new(v4, prefix).broadcast().octets());
        }
        self.socket
            .request(m)
            .context(|| format!("add the address {address}/{prefix} to link {index}"))
    }

    /// Deletes an address of a link.
    pub(crate) fn delete_address(&mut self, index: u32, address: IpAddr, prefix: u8) -> Result<()> {
        let fixed = [[family(address), prefix, 0, 0], index.to_ne_bytes()].concat();
        let mut m = Message::new(libc::RTM_DELADDR, 0, &fixed);
        m.attribute(IFA_LOCAL, &octets(address));
        self.socket
            .request(m)
            .context(|| format!("delete the address {address} of link {index}"))
    }

    /// Adds or replaces a route: `destination` is an address and a prefix length, none for the default route.
    pub fn add_ip_route(
        &mut self,
        destination: Option<(IpAddr, u8)>,
        gateway: Option<IpAddr>,
        index: u32,
        table: Option<u32>,
    ) -> Result<()> {
        let of = destination
            .map(|d| d.0)
            .or(gateway)
            .unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let scope = if gateway.is_some() {
            libc::RT_SCOPE_UNIVERSE
        } else {
            libc::RT_SCOPE_LINK
        };
        let mut fixed = vec![family(of), destination.map_or(0, |d| d.1), 0, 0];
        fixed.extend_from_slice(&[libc::RT_TABLE_MAIN, RTPROT_STATIC, scope, libc::RTN_UNICAST]);
        fixed.extend_from_slice(
            &(if table.is_some() && gateway.is_some() {
                RTNH_F_ONLINK
            } else {
                0
            })
            .to_ne_bytes(),
        );
        let mut m = Message::new(
            libc::RTM_NEWROUTE,
            libc::NLM_F_CREATE | libc::NLM_F_REPLACE,
            &fixed,
        );
        if let Some((address, _)) = destination {
            m.attribute(RTA_DST, &octets(address));
        }
        if let Some(gateway) = gateway {
            m.attribute(RTA_GATEWAY, &octets(gateway));
        }
        m.u32(RTA_OIF, index)
            .u32(RTA_TABLE, table.unwrap_or(u32::from(libc::RT_TABLE_MAIN)));
        self.socket
            .request(m)
            .context(|| format!("add a route by link {index}"))
    }

    /// Deletes the main table's route to the subnet of a link's IPv6 address; a missing one is no error.
    pub(crate) fn delete_prefix_route(&mut self, index: u32, address: Ipv6Addr, prefix: u8) -> Result<()> {
        let mut fixed = [0; 12];
        (fixed[0], fixed[1], fixed[4]) = (Family::V6.number(), prefix, libc::RT_TABLE_MAIN);
        let mut m = Message::new(libc::RTM_DELROUTE, 0, &fixed);
        m.attribute(RTA_DST, &Prefix::new(address, prefix).first)
            .u32(RTA_OIF, index);
        match self.socket.request(m) {
            Err(e) if e.raw_os_error() == Some(libc::ESRCH) => Ok(()),
            done => done.context(|| format!("delete a route of link {index}")),
        }
    }

    /// Delivers packets from a link whose destination was translated back to `::1`, like `route_localnet` of IPv4. The kernel still
    /// drops those that arrive with this destination.
    pub(crate) fn accept_ipv6_loopback(&mut self, index: u32) -> Result<()> {
        let mut fixed = vec![Family::V6.number(), 128, 0, 0];
        fixed.extend_from_slice(&[
            libc::RT_TABLE_LOCAL,
            RTPROT_STATIC,
            libc::RT_SCOPE_HOST,
            libc::RTN_LOCAL,
        ]);
        fixed.extend_from_slice(&[0; 4]);
        let mut m = Message::new(libc::RTM_NEWROUTE, libc::NLM_F_CREATE, &fixed);
        m.attribute(RTA_DST, &Ipv6Addr::LOCALHOST.octets())
            .u32(RTA_OIF, index);
        self.socket
            .request(m)
            .context(|| format!("add a route to ::1 from link {index}"))
    }

    /// Routes the selected packets by `table`; an existing rule is no error.
    pub(crate) fn add_rule(&mut self, family: Family, selector: Selector, table: u32) -> Result<()> {
        let mut m = rule(
            libc::RTM_NEWRULE,
            libc::NLM_F_CREATE | libc::NLM_F_EXCL,
            family,
            selector,
        );
        m.u32(FRA_TABLE, table);
        match self.socket.request(m) {
            Err(e) if e.raw_os_error() == Some(libc::EEXIST) => Ok(()),
            done => done.context(|| format!("add the routing rule for {selector:?}")),
        }
    }

    /// Deletes a rule of [`Links::add_rule`]; a missing one is no error.
    pub(crate) fn delete_rule(&mut self, family: Family, selector: Selector) -> Result<()> {
        ignore_missing(self.socket.request(rule(libc::RTM_DELRULE, 0, family, selector)))
            .context(|| format!("delete the routing rule for {selector:?}"))
    }

    /// Adds or replaces a permanent neighbour entry: `address` is at `mac` behind the link.
    pub fn set_neighbour(&mut self, index: u32, address: IpAddr, mac: Mac) -> Result<()> {
        let mut m = neighbour(libc::RTM_NEWNEIGH, family(address), index, NUD_PERMANENT, 0);
        m.attribute(NDA_DST, &octets(address))
            .attribute(NDA_LLADDR, &mac.0);
        self.socket
            .request(m)
            .context(|| format!("set the neighbour {address}"))
    }

    /// Deletes a neighbour entry; a missing one is no error.
    pub fn delete_neighbour(&mut self, index: u32, address: IpAddr) -> Result<()> {
        let mut m = neighbour(libc::RTM_DELNEIGH, family(address), index, 0, 0);
        m.attribute(NDA_DST, &octets(address));
        ignore_missing(self.socket.request(m)).context(|| format!("delete the neighbour {address}"))
    }

    /// Adds or replaces a VXLAN forwarding entry: frames to `mac` are sent to the node at `vtep`.
    pub fn set_vxlan_fdb_entry(&mut self, index: u32, mac: Mac, vtep: Ipv4Addr) -> Result<()> {
        let state = NUD_PERMANENT | NUD_NOARP;
        let mut m = neighbour(libc::RTM_NEWNEIGH, libc::AF_BRIDGE as u8, index, state, NTF_SELF);
        m.attribute(NDA_DST, &vtep.octets()).attribute(NDA_LLADDR, &mac.0);
        self.socket
            .request(m)
            .context(|| format!("forward {mac} to {vtep}"))
    }

    /// Deletes a VXLAN forwarding entry; a missing one is no error.
    pub fn delete_vxlan_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let mut m = neighbour(libc::RTM_DELNEIGH, libc::AF_BRIDGE as u8, index, 0, NTF_SELF);
        m.attribute(NDA_LLADDR, &mac.0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the forwarding entry of {mac}"))
    }

    /// Adds a bridge forwarding entry: `mac` is behind the port `index`. The entry changes when the bridge learns
    /// another port.
    pub fn set_bridge_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let bridge = libc::AF_BRIDGE as u8;
        let mut m = neighbour(libc::RTM_NEWNEIGH, bridge, index, NUD_NOARP, NTF_MASTER);
        m.attribute(NDA_LLADDR, &mac.0);
        self.socket.request(m).context(|| format!("bridge {mac}"))
    }

    /// Deletes a bridge forwarding entry; a missing one is no error.
    pub fn delete_bridge_fdb_entry(&mut self, index: u32, mac: Mac) -> Result<()> {
        let mut m = neighbour(libc::RTM_DELNEIGH, libc::AF_BRIDGE as u8, index, 0, NTF_MASTER);
        m.attribute(NDA_LLADDR, &mac.0);
        ignore_missing(self.socket.request(m)).context(|| format!("delete the bridge entry of {mac}"))
    }

    /// The IPv4 addresses of the namespace: link index, address, prefix length.
    pub fn addresses(&mut self) -> Result<Vec<(u32, Ipv4Addr, u8)>> {
        let all = self.addresses_of(Family::V4)?.into_iter();
        Ok(all
            .filter_map(|(index, address, prefix)| match address {
                IpAddr::V4(address) => Some((index, address, prefix)),
                IpAddr::V6(_) => None,
            })
            .collect())
    }

    /// The same for either family.
    pub(crate) fn addresses_of(&mut self, family: Family) -> Result<Vec<(u32, IpAddr, u8)>> {
        let m = Message::new(libc::RTM_GETADDR, 0, &[family.number(), 0, 0, 0, 0, 0, 0, 0]);
        let found = self
            .socket
            .query(m, true)
            .context(|| "list the addresses".into())?;
        Ok(found
            .iter()
            .filter_map(|(_, p)| {
                let index = u32::from_ne_bytes(p.get(4..8)?.try_into().ok()?);
                let attributes = Attributes::parse(p.get(8..)?);
                let bytes = attributes.get(IFA_LOCAL).or(attributes.get(IFA_ADDRESS))?;
                let address = match family {
                    Family::V4 => <[u8; 4]>::try_from(bytes).ok()?.into(),
                    Family::V6 => <[u8; 16]>::try_from(bytes).ok()?.into(),
                };
                Some((index, address, p[1]))
            })
            .collect())
    }
}

fn rule(kind: u16, flags: i32, family: Family, selector: Selector) -> Message {
    const TO_TABLE: u8 = 1;
    let mut fixed = [0u8; 12];
    fixed[0] = family.number();
    fixed[7] = TO_TABLE;
    let mut m = Message::new(kind, flags, &fixed);
    match selector {
        Selector::Mark(mark) => m.u32(FRA_PRIORITY, BEFORE_MAIN).u32(FRA_FWMARK, mark),
        Selector::UnroutedUdp(port) => m
            .u32(FRA_PRIORITY, AFTER_MAIN)
            .u8(FRA_IP_PROTO, libc::IPPROTO_UDP as u8)
            .attribute(FRA_SPORT_RANGE, &port.to_ne_bytes().repeat(2)),
    };
    m
}

fn neighbour(kind: u16, family: u8, index: u32, state: u16, flags: u8) -> Message {
    let mut fixed = [0u8; 12];
    fixed[0] = family;
    fixed[4..8].copy_from_slice(&index.to_ne_bytes());
    fixed[8..10].copy_from_slice(&state.to_ne_bytes());
    fixed[10] = flags;
    let create = if kind == libc::RTM_NEWNEIGH {
        libc::NLM_F_CREATE | libc::NLM_F_REPLACE
    } else {
        0
    };
    Message::new(kind, create, &fixed)
}

fn ignore_missing(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(e) if e.raw_os_error() == Some(libc::ENOENT) => Ok(()),
        other => other,
    }
}

fn family(address: IpAddr) -> u8 {
    Family::of(address).number()
}
