//! An overlay network: a bridge and a VXLAN device in a separate namespace, with static forwarding entries.

use crate::kernel::link::{Links, Peer as LinkPeer};
use crate::kernel::netns::{self, Netns};
use crate::kernel::nft::Nft;
use crate::kernel::sysctl;
use crate::kernel::underlay::{OVERHEAD, link_with, underlay_mtu};
use crate::networks::spec::Spec;
use crate::tables::shared_balancer::{self, SharedBalancer};
use crate::tables::spoof_guard::SpoofGuard;
use crate::tables::vip_rules::Vip;
use crate::types::address::{Mac, Subnet};
use crate::types::error::{Error, Kind, Result};
use crate::types::model::{OverlaySpec, Peer};
use creel_failure::OrWarn;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

const BRIDGE: &str = "br0";
const VXLAN: &str = "vxlan0";
const HOST_SIDE: &str = "host0";
/// The kernel disables IPv6 on interfaces with a smaller MTU.
pub(crate) const IPV6_MIN_MTU: u32 = 1280;

/// The kernel devices of an overlay.
pub(crate) struct Overlay {
    pub(crate) netns: Netns,
    pub(crate) links: Links,
    pub(crate) bridge: u32,
    pub(crate) mtu: u32,
    pub(crate) nft: Nft,
    pub(crate) spoof_guard: SpoofGuard,
    vxlan: u32,
    /// None: the kernel cannot do this, so each sandbox translates all virtual addresses.
    balancer: Option<SharedBalancer>,
    /// The virtual addresses for which the VXLAN device answers ARP.
    vips: BTreeSet<Ipv4Addr>,
    /// The hardware addresses of this node's containers.
    attached: BTreeMap<Ipv4Addr, Mac>,
    /// On the ingress network: a socket of the node's namespace, and the index of its interface.
    host_side: Option<(Links, u32)>,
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
        last_mtu: Option<u32>,
    ) -> Result<Self> {
        sysctl::enlarge_neighbour_tables(host).or_warn("enlarge the neighbour tables");
        let opened = netns::is_bound(path).then(|| Self::open(path, spec));
        if let Some(Ok(mut overlay)) = opened {
            return overlay.connect_host(host, host_links).map(|()| overlay);
        }
        if opened.is_some() {
            Self::remove(path, spec, host_links)?;
        }
        creel_failure::remove_leftover(path);
        let made = Self::create(path, spec, host_links, underlay, last_mtu)
            .and_then(|mut made| made.connect_host(host, host_links).map(|()| made));
        if made.is_err() {
            Self::remove(path, spec, host_links).or_warn("remove an unfinished overlay");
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
            balancer: None,
            vips: BTreeSet::new(),
            attached: BTreeMap::new(),
            host_side: None,
        })
    }

    fn create(
        path: &Path,
        spec: &OverlaySpec,
        host_links: &mut Links,
        underlay: Underlay,
        last_mtu: Option<u32>,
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
            underlay_mtu(sender, address, last_mtu)? - OVERHEAD
        };
        let mtu = spec.ipv6.map_or(mtu, |_| mtu.max(IPV6_MIN_MTU));
        let (netns, mut links) = Netns::make(None, || {
            sysctl::disable_ipv6_here("default")?;
            sysctl::disable_bridge_netfilter_here()?;
            Links::open_here()
        })?;
        netns.bind(path)?;
        let bridge = links.add_bridge(BRIDGE, None, mtu)?;
        add_vxlan(&netns, &mut links, bridge, sender, spec, (address, port), mtu)?;
        links.set_up(bridge)?;
        Self::open(path, spec)
    }

    /// The rules and routes for it come with the next [`Self::write_vips`], and the next update of the guard.
    pub(crate) fn set_second_subnet(&mut self, subnet: Option<Subnet>) {
        self.spec.second_subnet = subnet;
        self.spoof_guard = SpoofGuard::of_overlay(&self.spec);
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
        match self.spec.node_address.filter(|_| self.spec.ingress) {
            Some(address) => self.set_neighbours(self.vxlan, address, Some(Mac::derived(address))),
            None => Ok(()),
        }
    }

    /// Gives the node an interface on the ingress network. It has no address of that network and takes no part in ARP, because the
    /// node's own addresses may be those of tasks.
    fn connect_host(&mut self, host: &Netns, host_links: &mut Links) -> Result<()> {
        if !self.spec.ingress {
            return Ok(());
        }
        let address = self.spec.node_address.ok_or_else(|| {
            Error::new(
                Kind::Invalid,
                "the ingress network needs an address for this node",
            )
        })?;
        let interface = host_interface_name(&self.spec);
        if self.links.get(HOST_SIDE)?.is_none() {
            self.add_host_interface(&interface, address, host, host_links)?;
        }
        self.set_neighbours(self.vxlan, address, Some(Mac::derived(address)))?;
        let settings = [
            ("route_localnet", "1"),
            ("arp_ignore", "8"),
            ("src_valid_mark", "1"),
        ];
        sysctl::write(
            host,
            &settings.map(|(name, value)| (sysctl::interface_setting(&interface, name), value)),
        )?;
        self.host_side = Some((Links::open(host)?, host_links.index(&interface)?));
        Ok(())
    }

    /// Replaces that interface. The locations of other nodes' addresses must be set again.
    pub(crate) fn reconnect_host(&mut self, host: &Netns, host_links: &mut Links) -> Result<()> {
        self.links.delete(HOST_SIDE)?;
        self.connect_host(host, host_links)?;
        let attached = self.attached.clone();
        attached
            .into_iter()
            .try_for_each(|(address, mac)| self.route_to(address, Some(mac)))
    }

    fn add_host_interface(
        &mut self,
        interface: &str,
        address: Ipv4Addr,
        host: &Netns,
        host_links: &mut Links,
    ) -> Result<()> {
        host_links.delete(interface)?;
        // Created with its hardware address: udev replaces a random one, even after another has been set.
        let peer = LinkPeer {
            netns: host,
            name: interface,
            mac: Some(Mac::derived(address)),
        };
        let inside = self.links.add_veth(HOST_SIDE, self.mtu, &peer)?;
        let index = host_links.index(interface)?;
        sysctl::disable_ipv6(host, interface)?;
        self.links.attach(inside, self.bridge)?;
        host_links.set_up(index)?;
        if self.spec.ipv6.is_some() {
            sysctl::enable_ipv6(host, interface)?;
            host_links.accept_ipv6_loopback(index)?;
        }
        Ok(())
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
        if !self.attached.contains_key(&peer.address) {
            self.route_to(peer.address, Some(peer.mac))?;
        }
        if peer.vtep == here {
            return self.delete_remote(peer);
        }
        self.links.set_vxlan_fdb_entry(self.vxlan, peer.mac, peer.vtep)?;
        self.links.set_bridge_fdb_entry(self.vxlan, peer.mac)?;
        self.set_neighbours(self.vxlan, peer.address, Some(peer.mac))
    }

    /// Deletes the location of an address.
    pub(crate) fn delete_peer(&mut self, peer: &Peer) -> Result<()> {
        if !self.attached.contains_key(&peer.address) {
            self.route_to(peer.address, None)?;
        }
        self.delete_remote(peer)
    }

    fn delete_remote(&mut self, peer: &Peer) -> Result<()> {
        if Some(peer.address) != self.spec.node_address && !self.vips.contains(&peer.address) {
            self.set_neighbours(self.vxlan, peer.address, None)?;
        }
        self.links.delete_bridge_fdb_entry(self.vxlan, peer.mac)?;
        self.links.delete_vxlan_fdb_entry(self.vxlan, peer.mac)
    }

    /// Sets or deletes the hardware address to which the bridge and the node route packets: neither has an address for ARP.
    fn route_to(&mut self, address: Ipv4Addr, mac: Option<Mac>) -> Result<()> {
        if let Some((links, index)) = &mut self.host_side {
            set_neighbours(links, &self.spec, *index, address, mac)?;
        }
        match self.shares_balancer() {
            true => self.set_neighbours(self.bridge, address, mac),
            false => Ok(()),
        }
    }

    fn set_neighbours(&mut self, link: u32, address: Ipv4Addr, mac: Option<Mac>) -> Result<()> {
        set_neighbours(&mut self.links, &self.spec, link, address, mac)
    }

    /// Sets the hardware addresses of this node's containers, to which translated packets are routed.
    pub(crate) fn set_attached(
        &mut self,
        attached: BTreeMap<Ipv4Addr, Mac>,
        peers: &BTreeMap<Ipv4Addr, Peer>,
    ) -> Result<()> {
        let gone = self
            .attached
            .keys()
            .filter(|address| !attached.contains_key(address));
        let gone = gone.map(|address| (*address, peers.get(address).map(|peer| peer.mac)));
        let new = attached
            .iter()
            .filter(|(address, mac)| self.attached.get(address) != Some(mac));
        for (address, mac) in gone
            .chain(new.map(|(a, mac)| (*a, Some(*mac))))
            .collect::<Vec<_>>()
        {
            self.route_to(address, mac)?;
        }
        self.attached = attached;
        Ok(())
    }

    pub(crate) fn shares_balancer(&self) -> bool {
        self.balancer.is_some()
    }

    /// Replaces all virtual addresses.
    pub(crate) fn write_vips(&mut self, vips: &[Vip]) -> Result<()> {
        let all = Spec::Overlay(self.spec.clone()).vips_of_families(vips);
        let written = SharedBalancer::write(&mut self.nft, &self.spec, &all).and_then(|balancer| {
            shared_balancer::start_routing(&self.netns, &mut self.links, BRIDGE, &self.spec)?;
            Ok(balancer)
        });
        match written {
            Ok(balancer) => self.balancer = Some(balancer),
            Err(error) if self.balancer.is_some() => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "the kernel cannot balance for a whole network (CONFIG_NF_TABLES_BRIDGE): each container gets all virtual addresses");
                return Ok(());
            }
        }
        // The bridge forgets its neighbours whenever its hardware address is set, also to the same one.
        for (address, mac) in self.attached.clone() {
            self.route_to(address, Some(mac))?;
        }
        self.vips.clear();
        self.answer_for(vips, &BTreeMap::new())
    }

    /// Changes some virtual addresses. After an error, all must be replaced.
    pub(crate) fn change_vips(&mut self, vips: &[Vip], peers: &BTreeMap<Ipv4Addr, Peer>) -> Result<()> {
        let Some(balancer) = &mut self.balancer else {
            return Ok(());
        };
        balancer.change(
            &mut self.nft,
            &Spec::Overlay(self.spec.clone()).vips_of_families(vips),
        )?;
        self.answer_for(vips, peers)
    }

    /// A virtual address has the hardware address that a task would have, so that what containers have cached stays true.
    fn answer_for(&mut self, vips: &[Vip], peers: &BTreeMap<Ipv4Addr, Peer>) -> Result<()> {
        for (vip, backends) in vips {
            match backends {
                Some(_) if self.vips.insert(*vip) => {
                    self.set_neighbours(self.vxlan, *vip, Some(Mac::derived(*vip)))?
                }
                None if self.vips.remove(vip) && !peers.contains_key(vip) => {
                    self.set_neighbours(self.vxlan, *vip, None)?
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Sets or deletes a link's neighbour entries for an address, and for its IPv6 address.
fn set_neighbours(
    links: &mut Links,
    spec: &OverlaySpec,
    link: u32,
    address: Ipv4Addr,
    mac: Option<Mac>,
) -> Result<()> {
    let address6 = spec.address6(address).map(IpAddr::V6);
    address6
        .into_iter()
        .chain([address.into()])
        .try_for_each(|address| match mac {
            Some(mac) => links.set_neighbour(link, address, mac),
            None => links.delete_neighbour(link, address),
        })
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
    // Behind NAT no interface has the address, and the route chooses the source.
    let source = link_with(sender, address)?.map_or(Ipv4Addr::UNSPECIFIED, |_| address);
    let index = sender.add_vxlan(&temporary_name, vni, source, port, mtu)?;
    sender.move_to(index, netns, Some(VXLAN)).inspect_err(|_| {
        sender
            .delete(&temporary_name)
            .or_warn("delete an unfinished VXLAN device")
    })?;
    let vxlan = links.index(VXLAN)?;
    if spec.ipv6.is_some() {
        // Neighbour entries need IPv6 on the device, but no address.
        sysctl::enable_ipv6_without_address(netns, VXLAN)?;
    }
    links.attach(vxlan, bridge)?;
    // Forwarding entries are static, as on the VXLAN device: a learned entry would stay for minutes after an address has
    // moved to this node.
    links.disable_learning(vxlan)?;
    Ok(vxlan)
}
