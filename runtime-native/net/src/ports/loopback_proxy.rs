//! Serves published ports on `::1`, which `localhost` often means. The kernel cannot translate IPv6 to IPv4, nor route
//! packets from `::1` to a bridge, so a thread copies the bytes.

use crate::kernel::background::BackgroundThread;
use crate::kernel::netns::Netns;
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
const MAX_CLIENTS: usize = 1024;
/// A load balancer may hold the connection until it has a backend.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// A UDP client is forgotten after so long without an answer.
const UDP_IDLE: Duration = Duration::from_secs(90);
/// After an error such as too many open files.
const RETRY: Duration = Duration::from_millis(100);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type Targets = Arc<Mutex<Vec<SocketAddr>>>;

/// The thread for all ports.
pub(crate) struct LoopbackProxy {
    runtime: Handle,
    _thread: BackgroundThread,
}

/// A port that is served until this is dropped.
pub(crate) struct ProxiedPort {
    targets: Targets,
    task: AbortHandle,
    closed: mpsc::Receiver<()>,
}

impl LoopbackProxy {
    pub(crate) fn start(host: &Netns) -> Result<Self> {
        let what = || "start the thread for ports on ::1".into();
        let runtime = Builder::new_current_thread().enable_all().build().context(what)?;
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let handle = runtime.handle().clone();
        // A new thread has the namespace of the one that starts it.
        let spawn =
            || BackgroundThread::spawn("creel-loopback", stop, move || drop(runtime.block_on(stopped)));
        Ok(Self {
            runtime: handle,
            _thread: host.run(spawn)?.context(what)?,
        })
    }

    /// Serves a socket that is bound and, for TCP, listens. Clients are connected to the first target that accepts them.
    pub(crate) fn serve(&self, protocol: Protocol, socket: OwnedFd, targets: Vec<SocketAddr>) -> ProxiedPort {
        let targets = Arc::new(Mutex::new(targets));
        let (open, closed) = mpsc::channel();
        let served = (serve(protocol, socket, targets.clone()), open);
        let task = self.runtime.spawn(async move {
            // Dropped in this order, also if the task has not begun: the socket is closed before that is reported.
            let served = served;
            let _open = served.1;
            if let Err(error) = served.0.await {
                tracing::warn!(%error, "cannot serve a published port on ::1");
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

async fn serve(protocol: Protocol, socket: OwnedFd, targets: Targets) -> io::Result<()> {
    if protocol == Protocol::Udp {
        let socket = std::net::UdpSocket::from(socket);
        socket.set_nonblocking(true)?;
        return serve_udp(UdpSocket::from_std(socket)?, targets).await;
    }
    let listener = std::net::TcpListener::from(socket);
    listener.set_nonblocking(true)?;
    let (listener, mut clients) = (TcpListener::from_std(listener)?, JoinSet::new());
    loop {
        tokio::select! {
            Some(_) = clients.join_next() => {}
            accepted = listener.accept(), if clients.len() < MAX_CLIENTS => match accepted {
                Ok((client, from)) if from.ip() == Ipv6Addr::LOCALHOST => drop(clients.spawn(copy(client, current(&targets)))),
                Ok(_) => {}
                Err(_) => sleep(RETRY).await,
            }
        }
    }
}

async fn copy(mut client: TcpStream, targets: Vec<SocketAddr>) -> io::Result<()> {
    const BUFFER: usize = 32 << 10;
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
async fn serve_udp(socket: UdpSocket, targets: Targets) -> io::Result<()> {
    let mut clients: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
    let (answer, mut answers) = tokio::sync::mpsc::channel::<(Vec<u8>, SocketAddr)>(64);
    let mut readers = JoinSet::new();
    loop {
        tokio::select! {
            Some(Ok(client)) = readers.join_next() => drop(clients.remove(&client)),
            Some((bytes, client)) = answers.recv() => drop(socket.send_to(&bytes, client).await),
            received = receive(&socket) => {
                let (bytes, client) = received?;
                if !clients.contains_key(&client)
                    && clients.len() < MAX_CLIENTS
                    && client.ip() == Ipv6Addr::LOCALHOST
                    && let Ok(server) = connect_udp(current(&targets)).await
                {
                    let (server, answer) = (clients.entry(client).or_insert(Arc::new(server)).clone(), answer.clone());
                    readers.spawn(async move {
                        while let Ok(Ok((bytes, _))) = timeout(UDP_IDLE, receive(&server)).await {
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

/// Has no buffer while it waits: a range of ports has thousands of sockets.
async fn receive(socket: &UdpSocket) -> io::Result<(Vec<u8>, SocketAddr)> {
    loop {
        socket.readable().await?;
        let mut bytes = Vec::with_capacity(u16::MAX.into());
        match socket.try_recv_buf_from(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            received => return received.map(|(_, from)| (bytes, from)),
        }
    }
}

async fn connect_udp(targets: Vec<SocketAddr>) -> io::Result<UdpSocket> {
    let target = *targets.first().ok_or(io::ErrorKind::NotFound)?;
    let socket = UdpSocket::bind((crate::types::address::Family::of(target.ip()).unspecified(), 0)).await?;
    socket.connect(target).await?;
    Ok(socket)
}
