//! The ports on which programs of a network namespace accept connections.

use crate::dns::redirect::ADDRESS as RESOLVER;
use crate::kernel::netns::{Netns, run_on_thread};
use crate::kernel::sock_diag::own_tcp_listeners;
use crate::types::error::Result;
use std::collections::BTreeSet;

/// The TCP ports of a namespace.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TcpListeners {
    /// Those that accept IPv4 connections from outside, as balancers and proxies open them.
    pub open: BTreeSet<u16>,
    /// The others, without the embedded DNS server's.
    pub loopback: BTreeSet<u16>,
}

/// The listeners in the network namespace of each process. One thread visits them all.
pub fn listeners_of_processes(pids: &[i32]) -> Vec<Result<TcpListeners>> {
    let read = |pid: &i32| {
        Netns::open(format!("/proc/{pid}/ns/net").as_ref())?.enter()?;
        own_listeners()
    };
    run_on_thread(|| pids.iter().map(read).collect())
}

fn own_listeners() -> Result<TcpListeners> {
    let mut found = TcpListeners::default();
    own_tcp_listeners(|socket| {
        if !socket.address.is_loopback() && !socket.is_ipv6_only {
            found.open.insert(socket.port);
        } else if socket.address != RESOLVER {
            found.loopback.insert(socket.port);
        }
    })?;
    found.loopback.retain(|port| !found.open.contains(port));
    Ok(found)
}

/// The TCP ports of the namespace that accept connections from outside, by IPv4; ports that listen on
/// loopback addresses are left out. Blocks for less than a millisecond.
pub fn listening_ports(netns: &Netns) -> Result<BTreeSet<u16>> {
    Ok(netns.run(own_listeners)??.open)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_port_for_ipv6_only_is_not_open() {
        use std::os::fd::FromRawFd;
        // SAFETY: plain calls on a new descriptor, which the listener then owns. Without bind, it gets a free port on all addresses.
        let listener = unsafe {
            let fd = libc::socket(libc::AF_INET6, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0);
            let on: libc::c_int = 1;
            assert_eq!(
                libc::setsockopt(
                    fd,
                    libc::IPPROTO_IPV6,
                    libc::IPV6_V6ONLY,
                    (&raw const on).cast(),
                    4
                ),
                0
            );
            assert_eq!(libc::listen(fd, 1), 0);
            TcpListener::from_raw_fd(fd)
        };
        let port = listener.local_addr().unwrap().port();
        assert!(own_listeners().unwrap().loopback.contains(&port));
    }

    #[test]
    fn listening_ports_exclude_loopback() {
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
        let all = listeners_of_processes(&[-1, std::process::id() as i32]);
        assert!(all[0].is_err());
        assert!(all[1].as_ref().unwrap().loopback.contains(&port(&hidden)));
        let gone = port(&open);
        drop(open);
        assert!(!listening_ports(&netns).unwrap().contains(&gone));
    }
}
