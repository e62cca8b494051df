//! The ports on which programs of a network namespace accept connections.

use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{LISTEN, inet_sockets};
use crate::types::error::Result;
use crate::types::model::Protocol;
use std::collections::BTreeSet;

/// The TCP ports of the namespace that accept connections from outside, by IPv4 or IPv6; ports that listen on
/// loopback addresses are left out. Blocks for less than a millisecond.
pub fn listening_ports(netns: &Netns) -> Result<BTreeSet<u16>> {
    let mut ports = BTreeSet::new();
    inet_sockets(netns, &[(Protocol::Tcp, LISTEN)], |_, socket| {
        if !socket.address.is_loopback() {
            ports.insert(socket.port);
        }
    })?;
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn ports_are_those_that_others_reach() {
        let netns = Netns::current().unwrap();
        let bind = |address: &str| TcpListener::bind(address).unwrap();
        let (open, six, hidden) = (bind("0.0.0.0:0"), bind("[::]:0"), bind("127.0.0.1:0"));
        let port = |listener: &TcpListener| listener.local_addr().unwrap().port();
        let found = listening_ports(&netns).unwrap();
        assert!(
            found.contains(&port(&open)) && found.contains(&port(&six)),
            "{found:?}"
        );
        assert!(!found.contains(&port(&hidden)), "{found:?}");
        let gone = port(&open);
        drop(open);
        assert!(!listening_ports(&netns).unwrap().contains(&gone));
    }
}
