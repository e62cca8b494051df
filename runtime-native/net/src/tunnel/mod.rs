//! The encrypted tunnel between nodes: one WireGuard interface per node, in a namespace of its own. The VXLAN devices of
//! encrypted overlay networks send their packets from there, so that they cannot leave the node in clear.

mod kernel;
mod key;
mod process;
mod sessions;
mod user_space;

pub use process::run as run_tunnel;

use crate::kernel::link::Links;
use crate::kernel::netns::{self, Netns};
use crate::kernel::sysctl;
use crate::kernel::underlay::underlay_mtu;
use crate::types::error::{Context, Error, Kind, Result};
use crate::types::peer_keys::{PresharedKey, PublicKey};
use creel_failure::OrWarn;
use kernel::KernelWireguard;
use key::PrivateKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use user_space::UserSpaceWireguard;

const INTERFACE: &str = "wg0";
/// An IPv4 header (20), a UDP header (8), and WireGuard's own header and authentication tag (32).
const OVERHEAD: u32 = 60;
/// Keeps the session with a peer ready, and starts it as soon as the peer is known.
const KEEPALIVE_SECONDS: u16 = 25;

/// The nodes at the other ends, by their keys.
pub(crate) type Peers = BTreeMap<PublicKey, PeerConfig>;

/// How to reach a node at the other end.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerConfig {
    /// Its data-path address.
    pub(crate) address: Ipv4Addr,
    /// A change applies to the next handshake; sessions that exist stay in use until then.
    pub(crate) preshared_key: PresharedKey,
}

/// This node's tunnel; its interface exists while there are encrypted networks.
pub(crate) struct Tunnel {
    dir: PathBuf,
    /// The program that runs [`run_tunnel`] if the kernel has no WireGuard.
    program: PathBuf,
    key: PrivateKey,
    interface: Option<Interface>,
}

struct Interface {
    links: Links,
    wireguard: Wireguard,
    peers: Option<Peers>,
}

enum Wireguard {
    Kernel(KernelWireguard),
    UserSpace(UserSpaceWireguard),
}

impl Tunnel {
    /// Reads the node's key from `dir`, or makes one. `dir` should be on a tmpfs, so that each boot has its own key.
    pub(crate) fn open(dir: PathBuf, program: PathBuf) -> Result<Self> {
        fs::create_dir_all(&dir).context(|| format!("make {}", dir.display()))?;
        let key = PrivateKey::load_or_create(&key_file(&dir))?;
        Ok(Self {
            dir,
            program,
            key,
            interface: None,
        })
    }

    /// The key by which other nodes know this one; none if this node cannot encrypt.
    pub(crate) fn public_key(&self) -> Option<PublicKey> {
        (user_space::is_supported() || kernel::is_supported()).then(|| self.key.public())
    }

    /// The same without the slow test for support, for a node that has an encrypted network.
    pub(crate) fn own_key(&self) -> PublicKey {
        self.key.public()
    }

    fn netns_path(&self) -> PathBuf {
        self.dir.join("netns")
    }

    /// The netlink socket of the tunnel's namespace. Opens the interface that an earlier process left, or creates it.
    /// `address` is this node's data-path address, which it has inside the tunnel, too.
    pub(crate) fn ensure(
        &mut self,
        host: &Netns,
        host_links: &mut Links,
        address: Ipv4Addr,
        vxlan_port: u16,
        last_mtu: Option<u32>,
    ) -> Result<&mut Links> {
        if self.interface.is_none() {
            let interface = match self.reopen() {
                Some(interface) => interface,
                None => {
                    let is_new = !netns::is_bound(&self.netns_path());
                    let created = self.create(host, host_links, address, udp_port(vxlan_port), last_mtu);
                    created.inspect_err(|_| {
                        if is_new {
                            remove(&self.netns_path()).or_warn("remove an unfinished tunnel");
                        }
                    })?
                }
            };
            self.interface = Some(interface);
        }
        Ok(&mut self.interface.as_mut().expect("was just opened").links)
    }

    /// Whether the interface works. If a process serves it, the interface is lost with the process.
    pub(crate) fn is_alive(&self) -> bool {
        match self.interface.as_ref().map(|interface| &interface.wireguard) {
            Some(Wireguard::UserSpace(_)) => UserSpaceWireguard::open(&self.dir).is_some(),
            Some(Wireguard::Kernel(_)) | None => true,
        }
    }

    /// The interface's namespace and MTU, while it exists.
    pub(crate) fn inside(&mut self) -> Result<Option<(Netns, u32)>> {
        let path = self.netns_path();
        let Some(interface) = &mut self.interface else {
            return Ok(None);
        };
        let link = interface.links.get(INTERFACE)?;
        link.map(|link| Ok((Netns::open(&path)?, link.mtu))).transpose()
    }

    /// Forgets the interface, so that [`Tunnel::ensure`] creates it again in the same namespace.
    pub(crate) fn forget_interface(&mut self) {
        self.interface = None;
    }

    fn reopen(&self) -> Option<Interface> {
        let path = self.netns_path();
        if !netns::is_bound(&path) {
            return None;
        }
        let netns = Netns::open(&path).ok()?;
        let mut links = Links::open(&netns).ok()?;
        let wireguard = match links.get(INTERFACE).ok()??.kind.as_str() {
            "wireguard" => Wireguard::Kernel(KernelWireguard::open(&netns).ok()?),
            _ => Wireguard::UserSpace(UserSpaceWireguard::open(&self.dir)?),
        };
        Some(Interface {
            links,
            wireguard,
            peers: None,
        })
    }

    fn create(
        &self,
        host: &Netns,
        host_links: &mut Links,
        address: Ipv4Addr,
        port: u16,
        last_mtu: Option<u32>,
    ) -> Result<Interface> {
        let mtu = underlay_mtu(host_links, address, last_mtu)? - OVERHEAD;
        let (netns, mut links) = self.namespace()?;
        links.delete(INTERFACE)?;
        let wireguard =
            match KernelWireguard::create(host_links, &netns, &self.key, port) {
                Ok(kernel) => Wireguard::Kernel(kernel),
                Err(error) if error.kind == Kind::Unsupported => Wireguard::UserSpace(
                    UserSpaceWireguard::start(&self.program, &self.dir, host, &netns, port)?,
                ),
                Err(error) => return Err(error),
            };
        let index = links.index(INTERFACE)?;
        links.set_mtu(index, mtu)?;
        links.add_address(index, IpAddr::V4(address), 32)?;
        // This opens the UDP port of the kernel's WireGuard.
        links.set_up(index).map_err(|error| {
            let text = format!("open UDP port {port} for encrypted networks: {error}");
            Error::new(error.kind, text)
        })?;
        links.add_ip_route(None, None, index, None)?;
        Ok(Interface {
            links,
            wireguard,
            peers: None,
        })
    }

    /// The namespace, which the VXLAN devices of encrypted networks need as long as they exist.
    fn namespace(&self) -> Result<(Netns, Links)> {
        let path = self.netns_path();
        if netns::is_bound(&path) {
            let netns = Netns::open(&path)?;
            let links = Links::open(&netns)?;
            return Ok((netns, links));
        }
        netns::remove(&path)?;
        let (netns, links) = Netns::make(None, || {
            sysctl::disable_ipv6_here("default")?;
            Links::open_here()
        })?;
        netns.bind(&path)?;
        Ok((netns, links))
    }

    /// Sets the nodes at the other ends. Sessions with nodes that stay are kept.
    pub(crate) fn set_peers(&mut self, peers: Peers, vxlan_port: u16) -> Result<()> {
        let Some(interface) = &mut self.interface else {
            return Ok(());
        };
        if interface.peers.as_ref() == Some(&peers) {
            return Ok(());
        }
        interface.peers = None;
        let port = udp_port(vxlan_port);
        match &mut interface.wireguard {
            Wireguard::Kernel(kernel) => kernel.set_peers(&peers, port)?,
            Wireguard::UserSpace(process) => process.set_peers(&peers, port)?,
        }
        interface.peers = Some(peers);
        Ok(())
    }

    /// Removes the interface. A process that served it ends.
    pub(crate) fn close(&mut self) -> Result<()> {
        self.interface = None;
        remove(&self.netns_path())
    }
}

/// The tunnel's UDP port follows that of VXLAN, and is the same on all nodes.
fn udp_port(vxlan_port: u16) -> u16 {
    vxlan_port.checked_add(1).unwrap_or(vxlan_port - 1)
}

fn key_file(dir: &Path) -> PathBuf {
    dir.join("key")
}

fn remove(path: &Path) -> Result<()> {
    if netns::is_bound(path) {
        Links::open(&Netns::open(path)?)?.delete(INTERFACE)?;
    }
    netns::remove(path)
}
