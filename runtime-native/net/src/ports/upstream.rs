//! Opens the proxy's connections to containers, with the source addresses of [`crate::types::visitor`].

use crate::kernel::link::Links;
use crate::types::address::Family;
use crate::types::visitor::{paths, stand_in};
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

/// A load balancer may hold the connection until it has a backend.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a server has to accept or refuse IPv6: enough for a lost packet to be sent again.
pub(super) const DIRECT_TIMEOUT: Duration = Duration::from_secs(2);
/// After so many failures in a row, only one visitor in each pause tries IPv6. Silence delays visitors, and the kernel limits the
/// rate at which it refuses datagrams.
const MAX_FAILURES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(5);
const ADDRESSES_MAX_AGE: Duration = Duration::from_secs(1);

/// Where the clients of a port are connected to.
#[derive(Clone, Default)]
pub(crate) struct Targets {
    /// The first one that accepts. Visitors use only those of IPv4.
    pub(crate) plain: Vec<SocketAddr>,
    /// On a path. Visitors try it first, with their own address.
    pub(crate) direct: Option<SocketAddr>,
}

/// One way to the server.
#[derive(Clone, Copy)]
pub(super) struct Way {
    /// None: the kernel chooses.
    source: Option<IpAddr>,
    target: SocketAddr,
}

/// The targets of a port, and how IPv6 has fared there.
#[derive(Default)]
pub(super) struct Upstream(Mutex<State>);

#[derive(Default)]
struct State {
    targets: Targets,
    failures: u32,
    last_try: Option<Instant>,
}

impl Upstream {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn change_targets(&self, change: impl FnOnce(&mut Targets)) {
        change(&mut self.state().targets);
    }

    /// The way that keeps a visitor's address, if it is worth a try. None for the node itself.
    pub(super) fn direct_way(&self, visitor: Option<Ipv6Addr>) -> Option<Way> {
        let has_way_back = |ip: &Ipv6Addr| !ip.is_unicast_link_local() && !paths().contains((*ip).into());
        let source = Some(visitor.filter(has_way_back)?.into());
        let mut state = self.state();
        let target = state.targets.direct?;
        if state.failures >= MAX_FAILURES && state.last_try.is_some_and(|at| at.elapsed() < PAUSE) {
            return None;
        }
        state.last_try = Some(Instant::now());
        Some(Way { source, target })
    }

    /// Records whether the direct way has worked.
    pub(super) fn report(&self, has_worked: bool) {
        let mut state = self.state();
        state.failures = if has_worked {
            0
        } else {
            state.failures.saturating_add(1)
        };
    }

    pub(super) fn plain_ways(&self, visitor: Option<Ipv6Addr>) -> Vec<Way> {
        let source = visitor.map(|visitor| stand_in(visitor).into());
        let mut targets = self.state().targets.plain.clone();
        targets.retain(|target| source.is_none() || target.is_ipv4());
        targets.into_iter().map(|target| Way { source, target }).collect()
    }

    pub(super) async fn connect_tcp(&self, visitor: Option<Ipv6Addr>) -> io::Result<TcpStream> {
        if let Some(way) = self.direct_way(visitor) {
            let connected = way.connect_tcp(DIRECT_TIMEOUT).await;
            // A refusal takes no time, so the next visitor tries again.
            let is_refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
            self.report(connected.as_ref().err().is_none_or(is_refused));
            if connected.is_ok() {
                return connected;
            }
        }
        let mut connected = Err(io::ErrorKind::NotFound.into());
        for way in self.plain_ways(visitor) {
            connected = way.connect_tcp(CONNECT_TIMEOUT).await;
            if connected.is_ok() {
                break;
            }
        }
        connected
    }
}

impl Way {
    fn socket(self, kind: Type) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(self.target), kind.nonblocking(), None)?;
        if let Some(source) = self.source {
            if source.is_ipv6() {
                socket.set_ip_transparent_v6(true)?;
            }
            socket.bind(&SocketAddr::new(source, 0).into())?;
        }
        Ok(socket)
    }

    async fn connect_tcp(self, limit: Duration) -> io::Result<TcpStream> {
        let socket = TcpSocket::from_std_stream(self.socket(Type::STREAM)?.into());
        timeout(limit, socket.connect(self.target)).await?
    }

    pub(super) fn connect_udp(self) -> io::Result<UdpSocket> {
        let socket = self.socket(Type::DGRAM)?;
        socket.connect(&self.target.into())?;
        UdpSocket::from_std(socket.into())
    }
}

/// The IPv6 addresses of the calling thread's namespace, as they were a moment ago.
#[derive(Default)]
pub(super) struct NodeAddresses(Mutex<Option<(Instant, Vec<IpAddr>)>>);

impl NodeAddresses {
    /// The client, unless it is the node itself. If the addresses cannot be read, it counts as a visitor.
    pub(super) fn visitor(&self, client: Ipv6Addr) -> Option<Ipv6Addr> {
        if client.is_loopback() {
            return None;
        }
        // Another host on another link may have the same one.
        if client.is_unicast_link_local() {
            return Some(client);
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.take_if(|(at, _)| at.elapsed() > ADDRESSES_MAX_AGE);
        let (_, addresses) = known.get_or_insert_with(|| {
            let read = Links::open_here().and_then(|mut links| links.addresses_of(Family::V6));
            let addresses = read.into_iter().flatten().map(|(_, address, _)| address);
            (Instant::now(), addresses.collect())
        });
        (!addresses.contains(&client.into())).then_some(client)
    }
}
