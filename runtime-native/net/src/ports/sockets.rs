//! The sockets that reserve ports.

use crate::types::model::Protocol;
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use std::io;
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

/// A proxied connection is probed after this idle time, so that vanished clients do not use up the port's limit.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// Returns the socket and its port.
pub(super) fn bind(protocol: Protocol, address: IpAddr, port: u16) -> io::Result<(OwnedFd, u16)> {
    bind_socket(open(protocol, address)?, protocol, (address, port).into())
}

/// The same for an address that the node may not have, or not yet.
pub(super) fn bind_anywhere(protocol: Protocol, address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = open(protocol, address.ip())?;
    match address {
        SocketAddr::V4(_) => socket.set_freebind_v4(true)?,
        SocketAddr::V6(_) => socket.set_freebind_v6(true)?,
    }
    Ok(bind_socket(socket, protocol, address)?.0)
}

fn open(protocol: Protocol, address: IpAddr) -> io::Result<Socket> {
    let kind = match protocol {
        Protocol::Tcp | Protocol::Sctp => Type::STREAM,
        Protocol::Udp => Type::DGRAM,
    };
    let domain = Domain::for_address((address, 0).into());
    let socket = Socket::new(domain, kind, Some(i32::from(protocol.number()).into()))?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    Ok(socket)
}

fn bind_socket(socket: Socket, protocol: Protocol, address: SocketAddr) -> io::Result<(OwnedFd, u16)> {
    // Allows a port on which earlier connections wait for their last packets (TIME_WAIT).
    let reuse = protocol == Protocol::Tcp && address.port() != 0;
    socket.set_reuse_address(reuse)?;
    socket.bind(&address.into())?;
    let port = socket.local_addr()?.as_socket().map_or(0, |bound| bound.port());
    if reuse {
        // Other sockets may share the port with one that allows it, unless it has listened.
        socket.listen(0)?;
        socket.shutdown(Shutdown::Read)?;
        socket.set_reuse_address(false)?;
    }
    Ok((socket.into(), port))
}

/// Makes a bound IPv6 socket receive what the proxy serves.
pub(super) fn prepare_for_proxy(protocol: Protocol, socket: &OwnedFd) -> io::Result<()> {
    match protocol {
        Protocol::Sctp => Err(io::ErrorKind::Unsupported.into()),
        Protocol::Udp => {
            let (fd, on): (_, libc::c_int) = (socket.as_raw_fd(), 1);
            let (value, length) = ((&raw const on).cast(), size_of_val(&on) as libc::socklen_t);
            // SAFETY: an integer and its size.
            match unsafe { libc::setsockopt(fd, libc::IPPROTO_IPV6, libc::IPV6_RECVPKTINFO, value, length) } {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            }
        }
        Protocol::Tcp => {
            let socket = SockRef::from(socket);
            socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
            // Its connections inherit this, so that the port can be bound again while they end.
            socket.set_reuse_address(true)?;
            socket.listen(libc::SOMAXCONN)
        }
    }
}

pub(super) fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EPROTONOSUPPORT)
}
