//! Lists the programs of the host that listen on ports, so that published ports do not take connections from them.

use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{InetSocket, LISTEN, UNCONNECTED, inet_sockets};
use crate::types::error::Result;
use crate::types::model::Protocol;
use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::IpAddr;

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
    let programs = if found.is_empty() {
        HashMap::new()
    } else {
        programs(&found)
    };
    let own = std::process::id();
    let mut listeners: Vec<_> = found
        .into_iter()
        .filter_map(|(inode, listener)| match programs.get(&inode) {
            Some((pid, _)) if *pid == own => None,
            known => Some(HostListener {
                program: known.map(|(_, name)| name.clone()).unwrap_or_default(),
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

/// The process id and name of the program that has each of these sockets.
fn programs(sockets: &BTreeMap<u32, HostListener>) -> HashMap<u32, (u32, String)> {
    let mut found = HashMap::new();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for (pid, path) in processes.filter_map(|e| Some((e.file_name().to_str()?.parse().ok()?, e.path()))) {
        for file in fs::read_dir(path.join("fd")).into_iter().flatten().flatten() {
            let Ok(target) = fs::read_link(file.path()) else {
                continue;
            };
            let inode = target.to_str().and_then(|t| t.strip_prefix("socket:["));
            let Some(inode) = inode.and_then(|t| t.strip_suffix(']')?.parse().ok()) else {
                continue;
            };
            if sockets.contains_key(&inode) && !found.contains_key(&inode) {
                let name = fs::read_to_string(path.join("comm")).unwrap_or_default();
                found.insert(inode, (pid, name.trim_end().to_string()));
            }
        }
        if found.len() == sockets.len() {
            break;
        }
    }
    found
}
