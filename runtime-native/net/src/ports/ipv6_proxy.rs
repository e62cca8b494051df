//! Serves published ports on `::1`, and on the node's other IPv6 addresses for targets that have only IPv4. The kernel cannot
//! translate IPv6 to IPv4, nor route packets from `::1` to a bridge, so a thread copies the bytes.

use crate::kernel::background::BackgroundThread;
use crate::kernel::netns::Netns;
use crate::ports::datagram::{self, Flow, receive};
use crate::types::error::{Context, Result};
use crate::types::model::Protocol;
use std::collections::HashMap;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::{Builder, Handle};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// Of one port; more connections wait, and datagrams of more clients are dropped.
const MAX_CLIENTS: usize = 4096;
/// A load balancer may hold the connection until it has a backend.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// A UDP client is forgotten after so long without an answer.
const UDP_IDLE: Duration = Duration::from_secs(90);
/// After an error such as too many open files.
const RETRY: Duration = Duration::from_millis(100);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type Targets = Arc<Mutex<Vec<SocketAddr>>>;

/// Which clients a port accepts.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    Loopback,
    Everyone,
}

impl Scope {
    pub(crate) fn of(is_public: bool) -> Self {
        if is_public { Self::Everyone } else { Self::Loopback }
    }

    fn admits(self, client: SocketAddr) -> bool {
        self == Self::Everyone || client.ip() == Ipv6Addr::LOCALHOST
    }
}

/// The thread for all ports.
pub(crate) struct Ipv6Proxy {
    runtime: Handle,
    _thread: BackgroundThread,
}

/// A port that is served until this is dropped.
pub(crate) struct ProxiedPort {
    targets: Targets,
    task: AbortHandle,
    closed: mpsc::Receiver<()>,
}

impl Ipv6Proxy {
    pub(crate) fn start(host: &Netns) -> Result<Self> {
        let what = || "start the thread for ports on IPv6".into();
        let runtime = Builder::new_current_thread().enable_all().build().context(what)?;
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let handle = runtime.handle().clone();
        // A new thread has the namespace of the one that starts it.
        let spawn = || BackgroundThread::spawn("creel-ipv6", stop, move || drop(runtime.block_on(stopped)));
        Ok(Self {
            runtime: handle,
            _thread: host.run(spawn)?.context(what)?,
        })
    }

    /// Serves a socket that is bound and, for TCP, listens. Clients are connected to the first target that accepts them.
    pub(crate) fn serve(
        &self,
        protocol: Protocol,
        socket: OwnedFd,
        scope: Scope,
        targets: Vec<SocketAddr>,
    ) -> ProxiedPort {
        let targets = Arc::new(Mutex::new(targets));
        let (open, closed) = mpsc::channel();
        let served = (serve(protocol, socket, scope, targets.clone()), open);
        let task = self.runtime.spawn(async move {
            // Dropped in this order, also if the task has not begun: the socket is closed before that is reported.
            let served = served;
            let _open = served.1;
            if let Err(error) = served.0.await {
                tracing::warn!(%error, "cannot serve a published port on IPv6");
            }
        });
        ProxiedPort {
            targets,
            task: task.abort_handle(),
            closed,
        }
    }
}

impl ProxiedPort {
    /// Changes where new clients are connected to.
    pub(crate) fn change_targets(&self, change: impl FnOnce(&mut Vec<SocketAddr>)) {
        change(&mut self.targets.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

impl Drop for ProxiedPort {
    /// Waits until the port is free.
    fn drop(&mut self) {
        self.task.abort();
        let _ = self.closed.recv_timeout(CLOSE_TIMEOUT);
    }
}

fn current(targets: &Targets) -> Vec<SocketAddr> {
    targets.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

async fn serve(protocol: Protocol, socket: OwnedFd, scope: Scope, targets: Targets) -> io::Result<()> {
    if protocol == Protocol::Udp {
        let socket = std::net::UdpSocket::from(socket);
        socket.set_nonblocking(true)?;
        return serve_udp(UdpSocket::from_std(socket)?, scope, targets).await;
    }
    let listener = std::net::TcpListener::from(socket);
    listener.set_nonblocking(true)?;
    let (listener, mut clients) = (TcpListener::from_std(listener)?, JoinSet::new());
    loop {
        tokio::select! {
            Some(_) = clients.join_next() => {}
            accepted = listener.accept(), if clients.len() < MAX_CLIENTS => match accepted {
                Ok((client, from)) if scope.admits(from) => drop(clients.spawn(copy(client, current(&targets)))),
                Ok(_) => {}
                Err(_) => sleep(RETRY).await,
            }
        }
    }
}

async fn copy(mut client: TcpStream, targets: Vec<SocketAddr>) -> io::Result<()> {
    const BUFFER: usize = 16 << 10;
    let copied = async {
        let mut server = timeout(CONNECT_TIMEOUT, TcpStream::connect(&targets[..])).await??;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        tokio::io::copy_bidirectional_with_sizes(&mut client, &mut server, BUFFER, BUFFER).await
    };
    match copied.await {
        Ok(_) => Ok(()),
        // The client gets a reset, so that it does not take the failure for the end of the answer.
        Err(_) => client.set_zero_linger(),
    }
}

/// Each client has a socket of its own to the target, by which answers find it.
async fn serve_udp(socket: UdpSocket, scope: Scope, targets: Targets) -> io::Result<()> {
    let mut clients: HashMap<Flow, Arc<UdpSocket>> = HashMap::new();
    let (answer, mut answers) = tokio::sync::mpsc::channel::<(Vec<u8>, Flow)>(64);
    let mut readers = JoinSet::new();
    loop {
        tokio::select! {
            Some(Ok(client)) = readers.join_next() => drop(clients.remove(&client)),
            // A reply that cannot be sent is lost, as any datagram may be.
            Some((bytes, client)) = answers.recv() => drop(datagram::reply(&socket, &bytes, client).await),
            received = datagram::receive_request(&socket) => {
                let (bytes, client) = received?;
                if !clients.contains_key(&client)
                    && clients.len() < MAX_CLIENTS
                    && scope.admits(client.remote.into())
                    && let Ok(server) = connect_udp(current(&targets)).await
                {
                    let (server, answer) = (clients.entry(client).or_insert(Arc::new(server)).clone(), answer.clone());
                    readers.spawn(async move {
                        while let Ok(Ok(bytes)) = timeout(UDP_IDLE, receive(&server)).await {
                            let _ = answer.send((bytes, client)).await;
                        }
                        client
                    });
                }
                if let Some(server) = clients.get(&client) {
                    let _ = server.send(&bytes).await;
                }
            }
        }
    }
}

async fn connect_udp(targets: Vec<SocketAddr>) -> io::Result<UdpSocket> {
    let target = *targets.first().ok_or(io::ErrorKind::NotFound)?;
    let socket = UdpSocket::bind((crate::types::address::Family::of(target.ip()).unspecified(), 0)).await?;
    socket.connect(target).await?;
    Ok(socket)
}
