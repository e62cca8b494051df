//! Lists the programs of the host that listen on ports, so that published ports do not take connections from them.

use crate::inspect::socket_owners::{Owner, SocketOwners};
use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{InetSocket, LISTEN, UNCONNECTED, inet_sockets};
use crate::types::error::Result;
use crate::types::model::Protocol;
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::sync::{LazyLock, Mutex, PoisonError};

static OWNERS: LazyLock<Mutex<SocketOwners>> = LazyLock::new(Mutex::default);

/// A port on which a program of the host accepts connections or datagrams.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostListener {
    /// The port.
    pub port: u16,
    /// Its protocol.
    pub protocol: Protocol,
    /// The only address on which the program listens; none: all.
    pub address: Option<IpAddr>,
    /// The program's name; empty if it is not known.
    pub program: String,
}

/// The listeners of the namespace, without those of this process. UDP ports of the range for outgoing connections are left
/// out, because most of them belong to clients.
pub fn host_listeners(netns: &Netns) -> Result<Vec<HostListener>> {
    let mut found: BTreeMap<u32, HostListener> = BTreeMap::new();
    let wanted = [(Protocol::Tcp, LISTEN), (Protocol::Udp, UNCONNECTED)];
    inet_sockets(netns, &wanted, |protocol, socket| {
        found.insert(socket.inode, listener(&socket, protocol));
    })?;
    let outgoing = netns.run(outgoing_ports)?;
    found.retain(|_, l| l.protocol == Protocol::Tcp || !outgoing.contains(&l.port));
    let owners = OWNERS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .find(found.keys().copied().collect());
    let own = std::process::id();
    let mut listeners: Vec<_> = found
        .into_iter()
        .filter_map(|(inode, listener)| match owners.get(&inode) {
            Some(owner) if owner.pid == own => None,
            known => Some(HostListener {
                program: known.map(Owner::program).unwrap_or_default(),
                ..listener
            }),
        })
        .collect();
    listeners.sort();
    listeners.dedup();
    Ok(listeners)
}

fn listener(socket: &InetSocket, protocol: Protocol) -> HostListener {
    let address = socket.address;
    HostListener {
        port: socket.port,
        protocol,
        address: (!address.is_unspecified()).then_some(address),
        program: String::new(),
    }
}

fn outgoing_ports() -> std::ops::RangeInclusive<u16> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut ends = text.split_whitespace().filter_map(|n| n.parse().ok());
    ends.next().unwrap_or(32768)..=ends.next().unwrap_or(60999)
}
