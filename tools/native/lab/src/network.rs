//! The lab's network: a bridge in a separate network namespace, so that packets between hosts bypass the machine's
//! firewall. One veth pair connects the bridge to the machine.

use crate::sys::{Result, check, fork, pipe};
use creel_net::Mac;
use creel_net::link::{Links, Peer};
use creel_net::netns::Netns;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::path::Path;

pub const MTU: u32 = 1500;
/// The bridge's port to the machine.
const UPLINK: &str = "uplink";

pub fn message(error: creel_net::Error) -> String {
    error.to_string()
}

pub fn here() -> Result<Links> {
    Links::open(&Netns::current().map_err(message)?).map_err(message)
}

/// The network namespace of a process.
fn netns_of(pid: &str) -> Result<Netns> {
    let pid: libc::pid_t = pid.parse().map_err(|_| format!("{pid} is not a process id"))?;
    Netns::open(Path::new(&format!("/proc/{pid}/ns/net"))).map_err(message)
}

fn links_of(pid: &str) -> Result<Links> {
    Links::open(&netns_of(pid)?).map_err(message)
}

/// Parses an address such as `10.0.0.1/24`.
fn parse(address: &str) -> Result<(Ipv4Addr, u8)> {
    let bad = || format!("{address} is not an IPv4 address with a prefix length (10.0.0.1/24)");
    let (ip, prefix) = address.split_once('/').ok_or_else(bad)?;
    Ok((ip.parse().map_err(|_| bad())?, prefix.parse().map_err(|_| bad())?))
}

/// Creates a network: a bridge `name` in a new namespace, and a link `name` to it on this machine with `address`.
/// Prints the id of the process that keeps the namespace alive; the network ends with that process.
pub fn add(name: &str, address: &str) -> Result<()> {
    let (ip, prefix) = parse(address)?;
    let (mut ready_read, ready_write) = pipe()?;
    let keeper = fork()?;
    if keeper == 0 {
        drop(ready_read);
        let Err(message) = keep_namespace(ready_write);
        eprintln!("creel-lab: network {name}: {message}");
        std::process::exit(1);
    }
    drop(ready_write);
    let mut ready = [0u8; 1];
    let made = match ready_read.read(&mut ready) {
        Ok(1) => build(name, &keeper.to_string(), ip, prefix),
        _ => Err("the network's namespace was not created".to_owned()),
    };
    if made.is_err() {
        // SAFETY: a child of this process that nobody has reaped.
        unsafe { libc::kill(keeper, libc::SIGKILL) };
        return made;
    }
    println!("{keeper}");
    Ok(())
}

/// In the child: creates a network namespace, which exists until this process is killed.
fn keep_namespace(mut ready: File) -> Result<std::convert::Infallible> {
    // SAFETY: plain calls on this process, which has one thread.
    unsafe {
        check(libc::setsid(), "start a session")?;
        check(libc::unshare(libc::CLONE_NEWNET), "create a network namespace")?;
    }
    match fs::write("/proc/sys/net/bridge/bridge-nf-call-iptables", "0") {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(format!("keep bridged packets out of the packet filter: {error}"));
        }
        _ => {}
    }
    std::env::set_current_dir("/").map_err(|error| error.to_string())?;
    let null = File::options()
        .read(true)
        .write(true)
        .open("/dev/null")
        .map_err(|error| format!("open /dev/null: {error}"))?;
    ready.write_all(b"1").map_err(|error| error.to_string())?;
    for descriptor in 0..3 {
        // SAFETY: replaces this process's own standard descriptors, so that nobody waits for their end.
        check(unsafe { libc::dup2(null.as_raw_fd(), descriptor) }, "detach")?;
    }
    drop((ready, null));
    loop {
        // SAFETY: waits for a signal; those that come end the process.
        unsafe { libc::pause() };
    }
}

fn build(name: &str, keeper: &str, ip: Ipv4Addr, prefix: u8) -> Result<()> {
    let mut inside = links_of(keeper)?;
    let bridge = inside.add_bridge(name, None, MTU).map_err(message)?;
    inside.set_up(bridge).map_err(message)?;
    let machine = Peer {
        netns: &Netns::current().map_err(message)?,
        name,
        mac: Some(Mac::derived(ip)),
    };
    inside.add_port(UPLINK, MTU, bridge, &machine).map_err(message)?;
    let mut outside = here()?;
    let index = outside.index(name).map_err(message)?;
    outside
        .add_address(index, IpAddr::V4(ip), prefix)
        .and_then(|()| outside.set_up(index))
        .map_err(message)
}

/// Deletes the machine's link to a network; a missing one is no error.
pub fn delete(name: &str) -> Result<()> {
    here()?.delete(name).map_err(message)
}

/// Deletes a host's port; a missing one is no error.
pub fn delete_port(network: &str, port: &str) -> Result<()> {
    links_of(network)?.delete(port).map_err(message)
}

/// Detaches a port from its bridge (the host keeps its carrier, but its packets are lost), or attaches it again.
pub fn set_bridge(network: &str, port: &str, bridge: Option<&str>) -> Result<()> {
    let mut links = links_of(network)?;
    let master = bridge
        .map_or(Ok(0), |bridge| links.index(bridge))
        .map_err(message)?;
    let index = links.index(port).map_err(message)?;
    links.set_master(index, master).map_err(message)
}

/// The connection of a host to a network.
pub struct Connection {
    /// The process that keeps the network alive.
    pub network: String,
    /// The name of the network and its bridge.
    pub bridge: String,
    /// The name of the host's port on the bridge.
    pub port: String,
    /// The host's address, with its prefix length.
    pub address: String,
    /// The gateway of its default route.
    pub gateway: String,
}

/// Connects the host whose process 1 is `pid` to the bridge: a port there, `eth0` in the host. The hardware address
/// is derived from the IPv4 address, so that neighbours' ARP entries stay valid when the host is restarted.
pub fn connect(pid: libc::pid_t, to: &Connection) -> Result<()> {
    let (ip, prefix) = parse(&to.address)?;
    let gateway: IpAddr = to
        .gateway
        .parse()
        .map_err(|_| format!("{} is not an address", to.gateway))?;
    let netns = netns_of(&pid.to_string())?;
    let mut links = links_of(&to.network)?;
    let master = links.index(&to.bridge).map_err(message)?;
    let peer = Peer {
        netns: &netns,
        name: "eth0",
        mac: Some(Mac::derived(ip)),
    };
    links.add_port(&to.port, MTU, master, &peer).map_err(message)?;
    let mut inside = Links::open(&netns).map_err(message)?;
    let lo = inside.index("lo").map_err(message)?;
    let eth0 = inside.index("eth0").map_err(message)?;
    inside
        .set_up(lo)
        .and_then(|()| inside.add_address(eth0, IpAddr::V4(ip), prefix))
        .and_then(|()| inside.set_up(eth0))
        .and_then(|()| inside.add_ip_route(None, Some(gateway), eth0, None))
        .map_err(message)
}
