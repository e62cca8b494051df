//! An overlay network: a bridge and a VXLAN device in a separate namespace, with static forwarding entries.

use crate::address::Mac;
use crate::error::{Error, Kind, Result};
use crate::link::{Links, Peer as LinkPeer};
use crate::model::{OverlaySpec, Peer};
use crate::netns::{self, Netns};
use crate::nft::Nft;
use crate::spoof_guard::SpoofGuard;
use crate::sysctl;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

const BRIDGE: &str = "br0";
const VXLAN: &str = "vxlan0";
const HOST_SIDE: &str = "host0";
const OVERHEAD: u32 = 50;
/// The kernel disables IPv6 on interfaces with a smaller MTU.
const IPV6_MIN_MTU: u32 = 1280;

/// The kernel devices of an overlay.
pub(crate) struct Overlay {
    pub(crate) netns: Netns,
    pub(crate) links: Links,
    pub(crate) bridge: u32,
    pub(crate) mtu: u32,
    pub(crate) nft: Nft,
    pub(crate) spoof_guard: SpoofGuard,
    vxlan: u32,
    /// For the IPv6 addresses of peers.
    spec: OverlaySpec,
}

/// What carries the VXLAN packets between nodes.
pub(crate) struct Underlay<'a> {
    /// The namespace of the encrypted tunnel; none: the node's own.
    pub(crate) tunnel: Option<&'a mut Links>,
    /// This node's address, the same in both.
    pub(crate) address: Ipv4Addr,
    /// The UDP port of VXLAN.
    pub(crate) port: u16,
}

/// The name of the node's interface on the ingress network.
pub(crate) fn host_interface_name(spec: &OverlaySpec) -> String {
    format!("ci{:06x}", spec.vni)
}

impl Overlay {
    /// Opens the overlay mounted at `path`, or creates it.
    pub(crate) fn ensure(
        path: &Path,
        spec: &OverlaySpec,
        host: &Netns,
        host_links: &mut Links,
        underlay: Underlay,
    ) -> Result<Self> {
        if netns::is_bound(path) {
            if let Ok(overlay) = Self::open(path, spec) {
                return Ok(overlay);
            }
            Self::remove(path, spec, host_links)?;
        }
        let _ = std::fs::remove_file(path);
        let made = Self::create(path, spec, host, host_links, underlay);
        if made.is_err() {
            let _ = Self::remove(path, spec, host_links);
        }
        made
    }

    fn open(path: &Path, spec: &OverlaySpec) -> Result<Self> {
        let netns = Netns::open(path)?;
        let mut links = Links::open(&netns)?;
        let missing = || Error::new(Kind::NotFound, "the overlay is incomplete");
        let vxlan = links.get(VXLAN)?.ok_or_else(missing)?;
        let bridge = links.get(BRIDGE)?.ok_or_else(missing)?.index;
        Ok(Self {
            nft: netns.run(Nft::open_here)??,
            spoof_guard: SpoofGuard::of_overlay(spec),
            spec: spec.clone(),
            netns,
            links,
            bridge,
            mtu: vxlan.mtu,
            vxlan: vxlan.index,
        })
    }

    fn create(
        path: &Path,
        spec: &OverlaySpec,
        host: &Netns,
        host_links: &mut Links,
        underlay: Underlay,
    ) -> Result<Self> {
        let Underlay {
            tunnel,
            address,
            port,
        } = underlay;
        let sender = tunnel.unwrap_or(&mut *host_links);
        let mtu = if spec.mtu > 0 {
            spec.mtu
        } else {
            underlay_mtu(sender, address)? - OVERHEAD
        };
        let mtu = spec.ipv6.map_or(mtu, |_| mtu.max(IPV6_MIN_MTU));
        let (netns, mut links) = Netns::make(None, || {
            sysctl::disable_ipv6_here("default")?;
            sysctl::disable_bridge_netfilter_here()?;
            Links::open_here()
        })?;
        netns.bind(path)?;
        let bridge = links.add_bridge(BRIDGE, None, mtu)?;
        let vxlan = add_vxlan(&netns, &mut links, bridge, sender, spec, (address, port), mtu)?;
        links.set_up(bridge)?;
        let mut overlay = Self {
            nft: netns.run(Nft::open_here)??,
            spoof_guard: SpoofGuard::of_overlay(spec),
            spec: spec.clone(),
            netns,
            links,
            bridge,
            mtu,
            vxlan,
        };
        if spec.ingress {
            overlay.add_host_interface(spec, host, host_links)?;
        }
        Ok(overlay)
    }

    /// Sends the packets through another underlay. The locations of addresses must be set again. Containers keep their MTU;
    /// the kernel reports to them what is too long.
    pub(crate) fn move_to(
        &mut self,
        spec: &OverlaySpec,
        host_links: &mut Links,
        underlay: Underlay,
    ) -> Result<()> {
        let sender = underlay.tunnel.unwrap_or(host_links);
        let at = (underlay.address, underlay.port);
        self.links.delete(VXLAN)?;
        self.vxlan = add_vxlan(
            &self.netns,
            &mut self.links,
            self.bridge,
            sender,
            spec,
            at,
            self.mtu,
        )?;
        Ok(())
    }

    /// Adds an interface on the overlay to the node's own namespace.
    fn add_host_interface(&mut self, spec: &OverlaySpec, host: &Netns, host_links: &mut Links) -> Result<()> {
        let address = spec.node_address.ok_or_else(|| {
            Error::new(
                Kind::Invalid,
                "the ingress network needs an address for this node",
            )
        })?;
        let interface = host_interface_name(spec);
        host_links.delete(&interface)?;
        // Created with its hardware address: udev replaces a random one, even after another has been set.
        let peer = LinkPeer {
            netns: host,
            name: &interface,
            mac: Some(Mac::derived(address)),
        };
        let inside = self.links.add_veth(HOST_SIDE, self.mtu, &peer)?;
        let index = host_links.index(&interface)?;
        sysctl::disable_ipv6(host, &interface)?;
        let setting = |name| sysctl::interface_setting(&interface, name);
        sysctl::write(
            host,
            &[(setting("route_localnet"), "1"), (setting("arp_announce"), "2")],
        )?;
        self.links.attach(inside, self.bridge)?;
        host_links.set_up(index)?;
        if let Some((address6, ipv6)) = spec.address6(address).zip(spec.ipv6) {
            sysctl::enable_ipv6(host, &interface)?;
            host_links.add_address(index, address6.into(), ipv6.prefix)?;
            host_links.accept_ipv6_loopback(index)?;
        }
        host_links.add_address(index, IpAddr::V4(address), spec.subnet.prefix)
    }

    /// Removes an overlay; the kernel deletes its devices with the namespace.
    pub(crate) fn remove(path: &Path, spec: &OverlaySpec, host_links: &mut Links) -> Result<()> {
        if spec.ingress {
            host_links.delete(&host_interface_name(spec))?;
        }
        // Deletes the VXLAN device explicitly, so that its identifier is free immediately.
        if let Ok(mut overlay) = Self::open(path, spec) {
            overlay.links.delete(VXLAN)?;
        }
        netns::remove(path)
    }

    /// Sets the location of an address; `here` is this node's own data-path address, whose containers need no
    /// entries.
    pub(crate) fn set_peer(&mut self, peer: &Peer, here: Ipv4Addr) -> Result<()> {
        if peer.vtep == here {
            return self.delete_peer(peer);
        }
        self.links.set_vxlan_fdb_entry(self.vxlan, peer.mac, peer.vtep)?;
        self.links.set_bridge_fdb_entry(self.vxlan, peer.mac)?;
        if let Some(address) = self.spec.address6(peer.address) {
            self.links.set_neighbour(self.vxlan, address.into(), peer.mac)?;
        }
        self.links
            .set_neighbour(self.vxlan, peer.address.into(), peer.mac)
    }

    /// Deletes the location of an address.
    pub(crate) fn delete_peer(&mut self, peer: &Peer) -> Result<()> {
        if let Some(address) = self.spec.address6(peer.address) {
            self.links.delete_neighbour(self.vxlan, address.into())?;
        }
        self.links.delete_neighbour(self.vxlan, peer.address.into())?;
        self.links.delete_bridge_fdb_entry(self.vxlan, peer.mac)?;
        self.links.delete_vxlan_fdb_entry(self.vxlan, peer.mac)
    }
}

/// Creates a VXLAN device in the sender's namespace, from which its packets are sent, and moves it to the overlay's bridge.
fn add_vxlan(
    netns: &Netns,
    links: &mut Links,
    bridge: u32,
    sender: &mut Links,
    spec: &OverlaySpec,
    (address, port): (Ipv4Addr, u16),
    mtu: u32,
) -> Result<u32> {
    let vni = spec.vni;
    let temporary_name = format!("cx{vni:06x}");
    sender.delete(&temporary_name)?;
    let index = sender.add_vxlan(&temporary_name, vni, address, port, mtu)?;
    sender.move_to(index, netns, Some(VXLAN)).inspect_err(|_| {
        let _ = sender.delete(&temporary_name);
    })?;
    let vxlan = links.index(VXLAN)?;
    if spec.ipv6.is_some() {
        // Neighbour entries need IPv6 on the device, but no address.
        sysctl::write(netns, &[(format!("ipv6/conf/{VXLAN}/addr_gen_mode"), "1")])?;
        sysctl::enable_ipv6(netns, VXLAN)?;
    }
    links.attach(vxlan, bridge)?;
    // Forwarding entries are static, as on the VXLAN device: a learned entry would stay for minutes after an address has
    // moved to this node.
    links.disable_learning(vxlan)?;
    Ok(vxlan)
}

/// The MTU of the interface with this node's data-path address.
pub(crate) fn underlay_mtu(links: &mut Links, address: Ipv4Addr) -> Result<u32> {
    let found = links.addresses()?.into_iter().find(|(_, a, _)| *a == address);
    let Some((index, _, _)) = found else {
        let text = format!("no interface of this node has the data-path address {address}");
        return Err(Error::new(Kind::NotFound, text));
    };
    let mtu = links
        .list()?
        .into_iter()
        .find(|l| l.index == index)
        .map_or(1500, |l| l.mtu);
    // A VXLAN device does not support the 65536 of the loopback device.
    Ok(mtu.clamp(OVERHEAD + 576, 65_000))
}
