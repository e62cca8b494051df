//! Counts the connections that clients have open to the servers of a network namespace.

use crate::inspect::listening_ports::listening_ports;
use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{ESTABLISHED, inet_sockets};
use crate::types::error::Result;
use crate::types::model::Protocol;

/// The TCP connections to its listening ports, except over loopback. None without such ports, and for the node's own namespace,
/// whose connections belong to many programs. The kernel searches the sockets of all namespaces for this, so call it on demand.
pub fn open_connections(netns: &Netns) -> Result<Option<u32>> {
    let ports = listening_ports(netns)?;
    if ports.is_empty() || netns.identity() == Netns::current()?.identity() {
        return Ok(None);
    }
    let mut count = 0;
    inet_sockets(netns, &[(Protocol::Tcp, ESTABLISHED)], |_, socket| {
        count += u32::from(!socket.address.is_loopback() && ports.contains(&socket.port));
    })?;
    Ok(Some(count))
}
