//! Manages links by netlink. Public, because creel-lab uses it too.

use crate::kernel::netlink::replies::{self, attribute};
use crate::kernel::netlink::{Message, Socket, encode};
use crate::kernel::netns::Netns;
use crate::types::address::Mac;
use crate::types::error::{Context, Error, Kind, Result};
use crate::types::model::MacvlanMode;
use netlink_packet_core::DefaultNla;
use netlink_packet_route::RouteNetlinkMessage::{DelLink, GetLink, NewLink};
use netlink_packet_route::link::{
    AfSpecInet, AfSpecUnspec, InfoBridgePort, InfoData, InfoKind, InfoMacVlan, InfoPortData, InfoPortKind,
    InfoVeth, InfoVxlan, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
};
use std::net::Ipv4Addr;

/// The link group used only while several links are being deleted at once.
const DELETE_GROUP: u32 = 0x0c4e_e100;

/// The other end of a veth pair, created directly in its namespace.
pub struct Peer<'a> {
    /// The namespace of this end.
    pub netns: &'a Netns,
    /// Its name there.
    pub name: &'a str,
    /// Its hardware address; if none is given, the kernel chooses one.
    pub mac: Option<Mac>,
}

/// A link as the kernel reports it.
#[derive(Debug, Clone)]
pub struct Link {
    /// Its index in the namespace.
    pub index: u32,
    /// Its name.
    pub name: String,
    /// Its hardware address.
    pub mac: Option<Mac>,
    /// Its MTU.
    pub mtu: u32,
    /// `bridge`, `veth`, `vxlan`, …; empty for physical devices.
    pub kind: String,
    /// Whether it has been set up.
    pub is_up: bool,
    /// How often it has got or lost its carrier.
    pub carrier_changes: u32,
}

/// A netlink socket for the links, addresses and routes of one namespace.
pub struct Links {
    pub(crate) socket: Socket,
}

impl Links {
    /// Opens a socket in `netns`; it may be used from any thread afterwards.
    pub fn open(netns: &Netns) -> Result<Self> {
        netns.run(Self::open_here)?
    }

    /// The same for the calling thread's own namespace.
    pub fn open_here() -> Result<Self> {
        let socket = Socket::open(libc::NETLINK_ROUTE).context(|| "open a routing netlink socket".into())?;
        Ok(Self { socket })
    }

    fn make(&mut self, name: &str, kind: &str, link: LinkMessage) -> Result<u32> {
        let m = Message::route(NewLink(link), libc::NLM_F_CREATE | libc::NLM_F_EXCL);
        self.socket.request(m).map_err(|e| match e.raw_os_error() {
            Some(libc::EEXIST) => Error::new(Kind::Conflict, format!("the link {name} already exists")),
            _ => Error::system(format!("make the {kind} {name}"), e),
        })?;
        self.index(name)
    }

    /// Creates a bridge and returns its index.
    pub fn add_bridge(&mut self, name: &str, mac: Option<Mac>, mtu: u32) -> Result<u32> {
        let mut link = named(name, mac, mtu);
        link.attributes.push(kind(InfoKind::Bridge, None));
        self.make(name, "bridge", link)
    }

    /// Creates a macvlan interface of `parent` directly in another namespace.
    pub(crate) fn add_macvlan(
        &mut self,
        parent: u32,
        mode: MacvlanMode,
        mtu: u32,
        made: &Peer,
    ) -> Result<()> {
        let data = InfoData::MacVlan(vec![InfoMacVlan::Mode((mode as u32).into())]);
        let mut link = made.message(mtu);
        link.attributes
            .extend([LinkAttribute::Link(parent), kind(InfoKind::MacVlan, Some(data))]);
        let m = Message::route(NewLink(link), libc::NLM_F_CREATE | libc::NLM_F_EXCL);
        self.socket
            .request(m)
            .context(|| format!("make a macvlan interface of link {parent}"))
    }

    /// Creates a veth pair: `name` in this namespace, the peer in its own. Returns this end's index.
    pub fn add_veth(&mut self, name: &str, mtu: u32, peer: &Peer) -> Result<u32> {
        self.make(name, "veth pair", veth(name, mtu, peer))
    }

    /// Creates a veth pair whose end in this namespace is up and attached to a bridge, all in one request.
    pub fn add_port(&mut self, name: &str, mtu: u32, bridge: u32, peer: &Peer) -> Result<u32> {
        let mut link = up(veth(name, mtu, peer));
        link.attributes.push(LinkAttribute::Controller(bridge));
        self.make(name, "veth pair", link)
    }

    /// Creates a VXLAN device without learning that answers ARP from its neighbour table.
    pub fn add_vxlan(&mut self, name: &str, vni: u32, local: Ipv4Addr, port: u16, mtu: u32) -> Result<u32> {
        let data = InfoData::Vxlan(vec![
            InfoVxlan::Id(vni),
            InfoVxlan::Local(local),
            InfoVxlan::Learning(false),
            InfoVxlan::Proxy(true),
            InfoVxlan::Port(port),
        ]);
        let mut link = named(name, None, mtu);
        link.attributes.push(kind(InfoKind::Vxlan, Some(data)));
        self.make(name, "VXLAN device", link)
    }

    /// Creates a WireGuard interface, without a key and peers.
    pub(crate) fn add_wireguard(&mut self, name: &str) -> Result<u32> {
        let mut link = named(name, None, 0);
        link.attributes.push(kind(InfoKind::Wireguard, None));
        self.make(name, "WireGuard interface", link)
    }

    fn change(&mut self, what: &str, link: LinkMessage) -> Result<()> {
        let index = link.header.index;
        let m = Message::route(NewLink(link), 0);
        self.socket.request(m).context(|| format!("{what} link {index}"))
    }

    /// Sets a link up.
    pub fn set_up(&mut self, index: u32) -> Result<()> {
        self.change("bring up", up(message(index, [])))
    }

    /// Waits until a bridge forwards packets from a port whose other end was just set up. The kernel enables this
    /// with a delay and drops packets before, so an ARP request would be repeated only a second later.
    pub fn wait_for_port(&mut self, name: &str) -> Result<()> {
        self.socket
            .wait_for_carrier(name)
            .context(|| format!("look at the link {name}"))
    }

    /// Announces to the neighbours that the addresses of a link are at `mac`, its present hardware address.
    pub fn announce(&mut self, index: u32, mac: Mac) -> Result<()> {
        // The library has these settings only in the form in which the kernel reports them.
        const INET_CONF: u16 = 1;
        const ARP_NOTIFY: u16 = 22;
        let setting = encode(&DefaultNla::new(ARP_NOTIFY, 1u32.to_ne_bytes().into()));
        let ipv4 = AfSpecUnspec::Inet(vec![AfSpecInet::Other(DefaultNla::new(INET_CONF, setting))]);
        self.change(
            "announce",
            message(index, [LinkAttribute::AfSpecUnspec(vec![ipv4])]),
        )?;
        // With this setting, the kernel announces the address whenever it is set, even to the same value.
        self.set_mac(index, mac)
    }

    /// Attaches a link to a bridge (0: detaches it).
    pub fn set_master(&mut self, index: u32, master: u32) -> Result<()> {
        self.change(
            "put on a bridge",
            message(index, [LinkAttribute::Controller(master)]),
        )
    }

    /// Sets a link down and detaches it from its bridge; a missing link is no error.
    pub(crate) fn unplug(&mut self, name: &str) -> Result<()> {
        let attributes = [LinkAttribute::IfName(name.into()), LinkAttribute::Controller(0)];
        let mut link = message(0, attributes);
        link.header.change_mask = LinkFlags::Up;
        match self.socket.request(Message::route(NewLink(link), 0)) {
            Err(e) if e.raw_os_error() != Some(libc::ENODEV) => {
                Err(Error::system(format!("unplug the link {name}"), e))
            }
            _ => Ok(()),
        }
    }

    /// Attaches a link to a bridge and sets it up, in one request.
    pub fn attach(&mut self, index: u32, master: u32) -> Result<()> {
        self.change(
            "put on a bridge",
            up(message(index, [LinkAttribute::Controller(master)])),
        )
    }

    fn set_port(&mut self, index: u32, what: &str, option: InfoBridgePort) -> Result<()> {
        let info = vec![
            LinkInfo::PortKind(InfoPortKind::Bridge),
            LinkInfo::PortData(InfoPortData::BridgePort(vec![option])),
        ];
        self.change(what, message(index, [LinkAttribute::LinkInfo(info)]))
    }

    /// Isolates a bridge port from other isolated ports.
    pub fn isolate(&mut self, index: u32) -> Result<()> {
        self.set_port(index, "isolate", InfoBridgePort::Isolated(true))
    }

    /// Disables learning of addresses on a bridge port.
    pub fn disable_learning(&mut self, index: u32) -> Result<()> {
        self.set_port(index, "turn learning off for", InfoBridgePort::Learning(false))
    }

    /// Ties a hardware address to a bridge port: no other port learns it.
    pub fn pin(&mut self, index: u32, mac: Mac) -> Result<()> {
        self.disable_learning(index)?;
        self.set_bridge_fdb_entry(index, mac)
    }

    /// Allows a bridge port to send packets back to where they came from.
    pub fn enable_hairpin(&mut self, index: u32) -> Result<()> {
        self.set_port(
            index,
            "turn hairpin mode on for",
            InfoBridgePort::HairpinMode(true),
        )
    }

    /// Sets a link's hardware address.
    pub fn set_mac(&mut self, index: u32, mac: Mac) -> Result<()> {
        self.change(
            "set the hardware address of",
            message(index, [LinkAttribute::Address(mac.0.into())]),
        )
    }

    /// Sets a link's MTU.
    pub(crate) fn set_mtu(&mut self, index: u32, mtu: u32) -> Result<()> {
        self.change("set the MTU of", message(index, [LinkAttribute::Mtu(mtu)]))
    }

    /// Moves a link into another namespace, under a new name if one is given.
    pub fn move_to(&mut self, index: u32, netns: &Netns, name: Option<&str>) -> Result<()> {
        let mut link = message(index, [LinkAttribute::NetNsFd(netns.fd())]);
        link.attributes
            .extend(name.map(|name| LinkAttribute::IfName(name.into())));
        self.change("move", link)
    }

    /// Deletes a link, and with a veth its other end; a missing link is no error.
    pub fn delete(&mut self, name: &str) -> Result<()> {
        let link = message(0, [LinkAttribute::IfName(name.into())]);
        let m = Message::route(DelLink(link), 0);
        match self.socket.request(m) {
            Err(e) if e.raw_os_error() != Some(libc::ENODEV) => {
                Err(Error::system(format!("delete the link {name}"), e))
            }
            _ => Ok(()),
        }
    }

    /// Deletes many links together, because the kernel waits for its readers once per request.
    pub fn delete_all(&mut self, names: &[String]) -> Result<()> {
        let mut marked = 0;
        for name in names {
            let link = message(
                0,
                [
                    LinkAttribute::IfName(name.into()),
                    LinkAttribute::Group(DELETE_GROUP),
                ],
            );
            let m = Message::route(NewLink(link), 0);
            match self.socket.request(m) {
                Ok(()) => marked += 1,
                Err(e) if e.raw_os_error() == Some(libc::ENODEV) => {}
                Err(e) => return Err(Error::system(format!("delete the link {name}"), e)),
            }
        }
        if marked == 0 {
            return Ok(());
        }
        let link = message(0, [LinkAttribute::Group(DELETE_GROUP)]);
        let m = Message::route(DelLink(link), 0);
        self.socket
            .request(m)
            .context(|| format!("delete {marked} links"))
    }

    /// Finds a link by its name.
    pub fn get(&mut self, name: &str) -> Result<Option<Link>> {
        let link = message(0, [LinkAttribute::IfName(name.into())]);
        let m = Message::route(GetLink(link), 0);
        match self.socket.query(m, false) {
            Ok(found) => Ok(found.iter().find_map(|(_, p)| parse(p))),
            Err(e) if e.raw_os_error() == Some(libc::ENODEV) => Ok(None),
            Err(e) => Err(Error::system(format!("look up the link {name}"), e)),
        }
    }

    /// A link's MTU.
    pub(crate) fn mtu(&mut self, index: u32) -> Result<u32> {
        Ok(self.by_index(index)?.mtu)
    }

    pub(crate) fn by_index(&mut self, index: u32) -> Result<Link> {
        let m = Message::route(GetLink(message(index, [])), 0);
        let found = self
            .socket
            .query(m, false)
            .context(|| format!("look up link {index}"))?;
        let link = found.iter().find_map(|(_, p)| parse(p));
        link.ok_or_else(|| Error::new(Kind::NotFound, format!("no link {index}")))
    }

    /// A link's index by its name.
    pub fn index(&mut self, name: &str) -> Result<u32> {
        self.socket.index(name).map_err(|e| match e.raw_os_error() {
            Some(libc::ENODEV) => Error::new(Kind::NotFound, format!("no link {name}")),
            _ => Error::system(format!("look up the link {name}"), e),
        })
    }

    /// All links of the namespace.
    pub fn list(&mut self) -> Result<Vec<Link>> {
        let m = Message::route(GetLink(message(0, [])), 0);
        let found = self.socket.query(m, true).context(|| "list the links".into())?;
        Ok(found.iter().filter_map(|(_, p)| parse(p)).collect())
    }
}

impl Peer<'_> {
    fn message(&self, mtu: u32) -> LinkMessage {
        let mut link = named(self.name, self.mac, mtu);
        link.attributes.push(LinkAttribute::NetNsFd(self.netns.fd()));
        link
    }
}

fn message(index: u32, attributes: impl Into<Vec<LinkAttribute>>) -> LinkMessage {
    let mut link = LinkMessage::default();
    (link.header.index, link.attributes) = (index, attributes.into());
    link
}

/// A new link. With an MTU of 0, the kernel chooses one.
fn named(name: &str, mac: Option<Mac>, mtu: u32) -> LinkMessage {
    let mut attributes = vec![LinkAttribute::IfName(name.into())];
    attributes.extend(mac.map(|mac| LinkAttribute::Address(mac.0.into())));
    attributes.extend((mtu > 0).then_some(LinkAttribute::Mtu(mtu)));
    message(0, attributes)
}

fn up(mut link: LinkMessage) -> LinkMessage {
    (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
    link
}

fn kind(kind: InfoKind, data: Option<InfoData>) -> LinkAttribute {
    let mut info = vec![LinkInfo::Kind(kind)];
    info.extend(data.map(LinkInfo::Data));
    LinkAttribute::LinkInfo(info)
}

fn veth(name: &str, mtu: u32, peer: &Peer) -> LinkMessage {
    // One queue each: otherwise the kernel creates one for each processor, and deleting them takes long.
    let queues = || [LinkAttribute::NumTxQueues(1), LinkAttribute::NumRxQueues(1)];
    let (mut link, mut peer) = (named(name, None, mtu), peer.message(mtu));
    link.attributes.extend(queues());
    peer.attributes.extend(queues());
    link.attributes
        .push(kind(InfoKind::Veth, Some(InfoData::Veth(InfoVeth::Peer(peer)))));
    link
}

fn parse(payload: &[u8]) -> Option<Link> {
    let LinkMessage {
        header, attributes, ..
    } = replies::link(payload)?;
    let kind =
        attribute!(attributes, LinkAttribute::LinkInfo).and_then(|info| attribute!(info, LinkInfo::Kind));
    Some(Link {
        index: header.index,
        name: attribute!(attributes, LinkAttribute::IfName)?.clone(),
        mac: attribute!(attributes, LinkAttribute::Address)
            .and_then(|bytes| bytes[..].try_into().ok().map(Mac)),
        mtu: *attribute!(attributes, LinkAttribute::Mtu).unwrap_or(&0),
        kind: kind.map(InfoKind::to_string).unwrap_or_default(),
        is_up: header.flags.contains(LinkFlags::Up),
        carrier_changes: *attribute!(attributes, LinkAttribute::CarrierChanges).unwrap_or(&0),
    })
}
