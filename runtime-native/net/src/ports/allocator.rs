//! Reserves published ports, so that neither another program nor another container can use them.

use crate::inspect::host_listeners::{HostListener, host_listeners};
use crate::kernel::netns::Netns;
use crate::ports::ipv6_proxy::{Ipv6Proxy, ProxiedPort, Scope};
use crate::tables::host_table::host_addresses;
use crate::types::address::Family;
use crate::types::error::{Error, Kind, Result};
use crate::types::model::{Endpoint, IngressPort, Protocol, PublishedPort};
use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

const ATTEMPTS: usize = 16;
/// A proxied connection is probed after this idle time, so that vanished clients do not use up the port's limit.
const KEEPALIVE_SECONDS: i32 = 60;

const LOOPBACK6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

/// Bound sockets. Only those of the proxy receive packets; the others' are translated before.
pub(crate) struct PortAllocator {
    published: HashMap<(String, String), Reservation>,
    ingress: HashMap<(Family, Protocol, u16), OwnedFd>,
    /// None: the port could not be bound there.
    proxied_ingress: HashMap<(Protocol, u16, Scope), Option<ProxiedPort>>,
    proxy: Ipv6Proxy,
}

/// The ports of an endpoint.
#[derive(Default)]
struct Reservation {
    sockets: Vec<OwnedFd>,
    proxied: Vec<ProxiedPort>,
}

impl PortAllocator {
    pub(crate) fn new(host: &Netns) -> Result<Self> {
        Ok(Self {
            published: HashMap::new(),
            ingress: HashMap::new(),
            proxied_ingress: HashMap::new(),
            proxy: Ipv6Proxy::start(host)?,
        })
    }

    /// Binds the ports of an endpoint; port 0 allocates a free one.
    pub(crate) fn reserve(&mut self, host: &Netns, endpoint: &mut Endpoint) -> Result<()> {
        if endpoint.published.is_empty() {
            return Ok(());
        }
        let mut published = std::mem::take(&mut endpoint.published);
        let proxy = &self.proxy;
        let reserved = host.run(|| -> Result<Reservation> {
            let mut reserved = Reservation::default();
            for port in &mut published {
                let mut sockets = reserve_port(port, endpoint)?;
                let targets = targets_of(endpoint, port.container_port);
                let proxied = proxy_socket(port, endpoint, &mut sockets);
                port.ipv6 = matches!(proxied, Some((_, Scope::Everyone)));
                reserved
                    .proxied
                    .extend(proxied.and_then(|socket| serve(proxy, port.protocol, socket, targets)));
                reserved.sockets.extend(sockets);
            }
            Ok(reserved)
        })?;
        endpoint.published = published;
        let reserved = reserved.map_err(|error| match self.owner(host, &endpoint.published) {
            Some(owner) if error.kind == Kind::PortInUse => {
                Error::new(error.kind, format!("{error}: {owner}"))
            }
            _ => error,
        })?;
        self.published.insert(key(endpoint), reserved);
        Ok(())
    }

    /// Says whether a service or a program of the host has one of these ports.
    fn owner(&self, host: &Netns, ports: &[PublishedPort]) -> Option<String> {
        let is_ingress =
            |p: &PublishedPort| self.ingress.contains_key(&(Family::V4, p.protocol, p.host_port));
        if ports.iter().any(is_ingress) {
            return Some("a service of the cluster publishes it".into());
        }
        program_on(host, ports).map(|program| format!("{program} on this host listens there"))
    }

    /// Moves the reservation of an endpoint's ports to another one.
    pub(crate) fn rename(&mut self, from: &Endpoint, to: &Endpoint) {
        if let Some(reserved) = self.published.remove(&key(from)) {
            for port in &reserved.proxied {
                port.change_targets(|targets| *targets = targets_of(to, targets[0].port()));
            }
            self.published.insert(key(to), reserved);
        }
    }

    /// Releases the ports of an endpoint.
    pub(crate) fn release(&mut self, endpoint: &Endpoint) {
        self.published.remove(&key(endpoint));
    }

    /// Reserves these ingress ports and releases all others. Returns the programs of the host that listen on some of them.
    pub(crate) fn reserve_ingress(
        &mut self,
        host: &Netns,
        families: &[Family],
        ports: &[IngressPort],
    ) -> Result<Vec<HostListener>> {
        // An ingress network with IPv6 is served by the kernel.
        let proxied = ports
            .iter()
            .filter(|p| p.address.is_none() && families == [Family::V4]);
        let mut proxied: HashSet<_> = proxied
            .map(|p| (p.protocol, p.published, Scope::of(p.ipv6)))
            .collect();
        self.proxied_ingress.retain(|key, _| proxied.remove(key));
        let listeners = self.bind_ingress(host, families, ports)?;
        proxied.retain(|&(protocol, port, _)| self.ingress.contains_key(&(Family::V4, protocol, port)));
        if !proxied.is_empty() {
            let proxy = &self.proxy;
            let served = |&(protocol, port, scope): &(Protocol, u16, Scope)| {
                let socket = bind_proxy(protocol, port, scope);
                let targets = vec![(Ipv4Addr::LOCALHOST, port).into()];
                (
                    (protocol, port, scope),
                    socket.and_then(|socket| serve(proxy, protocol, socket, targets)),
                )
            };
            self.proxied_ingress
                .extend(host.run(|| proxied.iter().map(served).collect::<Vec<_>>())?);
        }
        Ok(listeners)
    }

    fn bind_ingress(
        &mut self,
        host: &Netns,
        families: &[Family],
        ports: &[IngressPort],
    ) -> Result<Vec<HostListener>> {
        let of_family = |family: &Family| {
            ports
                .iter()
                .map(|p| (*family, p.protocol, p.published))
                .collect::<Vec<_>>()
        };
        let mut missing: HashSet<_> = families.iter().flat_map(of_family).collect();
        self.ingress.retain(|key, _| missing.remove(key));
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        self.ingress.extend(host.run(|| {
            let bound = missing.iter().filter_map(|&(family, protocol, port)| {
                let (socket, _) = bind(protocol, family.unspecified(), port).ok()?;
                Some(((family, protocol, port), socket))
            });
            bound.collect::<Vec<_>>()
        })?);
        missing.retain(|key| !self.ingress.contains_key(key));
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        let mut listeners = host_listeners(host)?;
        listeners.retain(|l| {
            families
                .iter()
                .any(|family| missing.contains(&(*family, l.protocol, l.port)))
        });
        Ok(listeners)
    }
}

fn key(endpoint: &Endpoint) -> (String, String) {
    (endpoint.sandbox.clone(), endpoint.network_id.clone())
}

/// The program of the host that listens on one of these ports.
fn program_on(host: &Netns, ports: &[PublishedPort]) -> Option<String> {
    let is_wanted = |l: &HostListener| {
        let same = |p: &PublishedPort| (p.protocol, p.host_port) == (l.protocol, l.port);
        !l.program.is_empty() && ports.iter().any(same)
    };
    let listener = host_listeners(host).ok()?.into_iter().find(is_wanted)?;
    Some(listener.program)
}

/// Where proxied connections are copied to.
fn targets_of(endpoint: &Endpoint, port: u16) -> Vec<SocketAddr> {
    endpoint
        .addresses()
        .map(|address| SocketAddr::new(address, port))
        .collect()
}

/// The addresses that a port is bound on; that of IPv6 is the last.
fn bound_addresses(endpoint: &Endpoint, port: &PublishedPort) -> Vec<IpAddr> {
    match port.host_ip {
        Some(LOOPBACK6) => vec![LOOPBACK6],
        _ => host_addresses(endpoint, port),
    }
}

/// The socket on which the proxy serves a port: the last of those that are bound, or a new one. None if the port is
/// published elsewhere, the node has no IPv6, or a program listens there.
fn proxy_socket(
    port: &PublishedPort,
    endpoint: &Endpoint,
    bound: &mut Vec<OwnedFd>,
) -> Option<(OwnedFd, Scope)> {
    let is_there = |ip: IpAddr| ip == LOOPBACK6 || ip == Ipv6Addr::UNSPECIFIED;
    if port.protocol == Protocol::Sctp || !port.host_ip.is_none_or(is_there) {
        return None;
    }
    match bound_addresses(endpoint, port).last()? {
        IpAddr::V6(_) => Some((bound.pop()?, Scope::Loopback)),
        IpAddr::V4(_) => bind_proxy(port.protocol, port.host_port, Scope::of(port.ipv6)),
    }
}

/// Falls back to `::1` if a program of the host has the port on another IPv6 address.
fn bind_proxy(protocol: Protocol, port: u16, scope: Scope) -> Option<(OwnedFd, Scope)> {
    if scope == Scope::Everyone
        && let Ok((socket, _)) = bind(protocol, Family::V6.unspecified(), port)
    {
        return Some((socket, scope));
    }
    Some((bind(protocol, LOOPBACK6, port).ok()?.0, Scope::Loopback))
}

fn serve(
    proxy: &Ipv6Proxy,
    protocol: Protocol,
    (socket, scope): (OwnedFd, Scope),
    targets: Vec<SocketAddr>,
) -> Option<ProxiedPort> {
    match protocol {
        Protocol::Sctp => return None,
        Protocol::Udp => set_option(&socket, libc::IPPROTO_IPV6, libc::IPV6_RECVPKTINFO, true).ok()?,
        Protocol::Tcp => {
            set_option(&socket, libc::SOL_SOCKET, libc::SO_KEEPALIVE, true).ok()?;
            set_option(&socket, libc::IPPROTO_TCP, libc::TCP_KEEPIDLE, KEEPALIVE_SECONDS).ok()?;
            // Its connections inherit this, so that the port can be bound again while they end.
            set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, true).ok()?;
            // SAFETY: a system call on an owned descriptor.
            (unsafe { libc::listen(socket.as_raw_fd(), libc::SOMAXCONN) } == 0).then_some(())?;
        }
    }
    Some(proxy.serve(protocol, socket, scope, targets))
}

/// Binds a port on the addresses of both families.
fn reserve_port(port: &mut PublishedPort, endpoint: &Endpoint) -> Result<Vec<OwnedFd>> {
    let addresses = bound_addresses(endpoint, port);
    let Some(address) = addresses.first() else {
        let given = port.host_ip.map(|ip| ip.to_string()).unwrap_or_default();
        let text = format!(
            "a port cannot be published on {given}: the container has no address of this version of IP"
        );
        return Err(Error::new(Kind::Unsupported, text));
    };
    let protocol = port.protocol;
    let bind_all = |mut number: u16| -> io::Result<(Vec<OwnedFd>, u16)> {
        let mut sockets = Vec::new();
        for address in &addresses {
            match bind(protocol, *address, number) {
                // The kernel can translate SCTP without having its sockets, so nobody else can use the port.
                Err(e) if protocol == Protocol::Sctp && is_unsupported(&e) && number != 0 => {}
                bound => {
                    let (socket, chosen) = bound?;
                    sockets.push(socket);
                    number = chosen;
                }
            }
        }
        Ok((sockets, number))
    };
    let last = port.host_port_end.max(port.host_port);
    let mut bound = bind_all(port.host_port);
    let others = match port.host_port {
        // A port that is free for one family may be taken for the other.
        0 => vec![0; ATTEMPTS],
        first => (first.saturating_add(1)..=last).collect(),
    };
    for next in others {
        if !matches!(&bound, Err(e) if e.kind() == io::ErrorKind::AddrInUse) {
            break;
        }
        bound = bind_all(next);
    }
    match bound {
        Ok((sockets, chosen)) => {
            (port.host_port, port.host_port_end) = (chosen, 0);
            Ok(sockets)
        }
        Err(e) if e.kind() == io::ErrorKind::AddrInUse && last > port.host_port => Err(Error::new(
            Kind::PortInUse,
            format!(
                "Bind for {address}:{}-{last} failed: all ports are allocated",
                port.host_port
            ),
        )),
        Err(e) if e.kind() == io::ErrorKind::AddrInUse => Err(Error::new(
            Kind::PortInUse,
            format!(
                "Bind for {address}:{} failed: port is already allocated",
                port.host_port
            ),
        )),
        Err(e) => Err(Error::system(format!("bind {address}:{}", port.host_port), e)),
    }
}

fn bind(protocol: Protocol, address: IpAddr, port: u16) -> io::Result<(OwnedFd, u16)> {
    let kind = match protocol {
        Protocol::Tcp | Protocol::Sctp => libc::SOCK_STREAM,
        Protocol::Udp => libc::SOCK_DGRAM,
    };
    let family = match address {
        IpAddr::V4(_) => libc::AF_INET,
        IpAddr::V6(_) => libc::AF_INET6,
    };
    let reuse = protocol == Protocol::Tcp && port != 0;
    // SAFETY: plain system calls on a descriptor owned at once and structures of their own size.
    unsafe {
        let raw = libc::socket(family, kind | libc::SOCK_CLOEXEC, protocol.number().into());
        if raw < 0 {
            return Err(io::Error::last_os_error());
        }
        let socket = OwnedFd::from_raw_fd(raw);
        if family == libc::AF_INET6 {
            set_option(&socket, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, true)?;
        }
        if reuse {
            // Allows a port on which earlier connections wait for their last packets (TIME_WAIT).
            set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, true)?;
        }
        let mut name: libc::sockaddr_in6 = std::mem::zeroed();
        let mut length = size_of::<libc::sockaddr_in6>() as libc::socklen_t;
        name.sin6_family = family as libc::sa_family_t;
        // Both families have the port at the same place.
        name.sin6_port = port.to_be();
        match address {
            IpAddr::V4(v4) => name.sin6_flowinfo = u32::from_ne_bytes(v4.octets()),
            IpAddr::V6(v6) => name.sin6_addr.s6_addr = v6.octets(),
        }
        if libc::bind(socket.as_raw_fd(), (&raw const name).cast(), length) < 0
            || libc::getsockname(socket.as_raw_fd(), (&raw mut name).cast(), &mut length) < 0
        {
            return Err(io::Error::last_os_error());
        }
        if reuse {
            // Other sockets may share the port with one that allows it, unless it has listened.
            if libc::listen(socket.as_raw_fd(), 0) < 0
                || libc::shutdown(socket.as_raw_fd(), libc::SHUT_RD) < 0
            {
                return Err(io::Error::last_os_error());
            }
            set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, false)?;
        }
        Ok((socket, u16::from_be(name.sin6_port)))
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EPROTONOSUPPORT)
}

fn set_option(socket: &OwnedFd, level: i32, option: i32, value: impl Into<libc::c_int>) -> io::Result<()> {
    let value: libc::c_int = value.into();
    let length = size_of::<libc::c_int>() as libc::socklen_t;
    // SAFETY: an integer and its size.
    match unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const value).cast(),
            length,
        )
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
