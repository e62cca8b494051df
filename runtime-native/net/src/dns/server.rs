//! The DNS server: a pair of sockets in each sandbox, and one thread for all of them.

use super::answer::{Outcome, answer, failure};
use super::forward::{Forwarder, read_message, write_message};
use super::names::{NetworkNames, SandboxView, Tables, Upstream};
use super::redirect::{self, ADDRESS};
use super::sockets::{MAX_SOCKETS, Quota, SocketPool};
use crate::kernel::netns::Netns;
use crate::kernel::nft::Nft;
use crate::kernel::socket_buffer;
use crate::types::error::{Context, Error, Kind, Result};
use std::collections::{HashMap, HashSet};
use std::net::{TcpListener, UdpSocket};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

const QUEUE: usize = 256;
const IDLE: Duration = Duration::from_secs(10);
/// A sandbox's forwarded datagrams, including those that wait for a socket. Further ones fail at once.
const MAX_QUERIES: usize = 4 * MAX_SOCKETS;
/// Holds a burst of queries. The kernel's default has room for about 250.
const RECEIVE_BUFFER: usize = 1 << 20;

enum Command {
    Serve(String, DnsSockets),
    Stop(Vec<String>, oneshot::Sender<()>),
}

/// The DNS server's sockets in one sandbox.
pub(crate) struct DnsSockets {
    udp: UdpSocket,
    tcp: TcpListener,
    ports: (u16, u16),
}

impl DnsSockets {
    /// Binds the sockets in the calling thread's namespace.
    pub(crate) fn bind_here() -> Result<Self> {
        let bind = || {
            let (udp, tcp) = (UdpSocket::bind((ADDRESS, 0))?, TcpListener::bind((ADDRESS, 0))?);
            udp.set_nonblocking(true)?;
            socket_buffer::enlarge_for_receiving(udp.as_fd(), RECEIVE_BUFFER)?;
            tcp.set_nonblocking(true)?;
            let ports = (udp.local_addr()?.port(), tcp.local_addr()?.port());
            Ok(Self { udp, tcp, ports })
        };
        bind().context(|| "open the DNS server's sockets".into())
    }
}

/// The DNS server of the node.
pub(crate) struct Dns {
    tables: Arc<RwLock<Tables>>,
    serving: HashSet<String>,
    commands: Option<mpsc::Sender<Command>>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    tables: Arc<RwLock<Tables>>,
    forwarder: Forwarder,
    pool: SocketPool,
    /// The host's resolv.conf, which is read for each forwarded query.
    resolv_conf: PathBuf,
    rotation: AtomicUsize,
}

impl Dns {
    /// Starts the thread in the node's namespace, from which queries are forwarded.
    pub(crate) fn start(host: Netns, resolv_conf: PathBuf) -> Result<Self> {
        let (commands, receiver) = mpsc::channel(QUEUE);
        let tables = Arc::new(RwLock::new(Tables::default()));
        let shared = Arc::new(Shared {
            tables: tables.clone(),
            forwarder: Forwarder::new(host.clone()),
            pool: SocketPool::new(),
            resolv_conf,
            rotation: AtomicUsize::new(0),
        });
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .context(|| "start the DNS server".into())?;
        let thread = std::thread::Builder::new()
            .name("creel-names".into())
            .spawn(move || {
                // Without entering the namespace, queries would be forwarded from the wrong one.
                if host.enter().is_ok() {
                    runtime.block_on(run(receiver, shared));
                }
            })
            .context(|| "start the DNS server".into())?;
        Ok(Self {
            tables,
            serving: HashSet::new(),
            commands: Some(commands),
            thread: Some(thread),
        })
    }

    fn write<T>(&self, change: impl FnOnce(&mut Tables) -> T) -> T {
        change(&mut self.tables.write().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn change_network(&self, id: &str, change: impl FnOnce(&mut NetworkNames)) {
        self.write(|t| change(t.networks.entry(id.to_string()).or_default()));
    }

    pub(crate) fn remove_network(&self, id: &str) {
        self.write(|t| t.networks.remove(id));
    }

    fn send(&self, command: Command) -> Result<()> {
        let sent = self.commands.as_ref().map(|c| c.blocking_send(command));
        match sent {
            Some(Ok(())) => Ok(()),
            _ => Err(Error::new(Kind::System, "the DNS server has stopped")),
        }
    }

    /// Updates what a sandbox sees, and with `sockets` starts answering there.
    pub(crate) fn serve(
        &mut self,
        id: &str,
        sockets: Option<DnsSockets>,
        nft: &mut Nft,
        view: SandboxView,
    ) -> Result<()> {
        self.write(|t| t.views.insert(id.to_string(), view));
        let Some(sockets) = sockets else { return Ok(()) };
        redirect::install(nft, sockets.ports.0, sockets.ports.1)?;
        self.send(Command::Serve(id.to_string(), sockets))?;
        self.serving.insert(id.to_string());
        Ok(())
    }

    /// Closes the sockets of sandboxes: an open socket would keep its namespace alive.
    pub(crate) fn stop(&mut self, ids: &[String]) {
        self.write(|t| ids.iter().for_each(|id| drop(t.views.remove(id))));
        let served: Vec<_> = ids
            .iter()
            .filter(|id| self.serving.remove(*id))
            .cloned()
            .collect();
        if served.is_empty() {
            return;
        }
        let (done, wait) = oneshot::channel();
        if self.send(Command::Stop(served, done)).is_ok() {
            // If the thread has ended, so have its sockets.
            let _ = wait.blocking_recv();
        }
    }
}

impl Drop for Dns {
    fn drop(&mut self) {
        self.commands = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

async fn run(mut commands: mpsc::Receiver<Command>, shared: Arc<Shared>) {
    let mut sandboxes: HashMap<String, [AbortHandle; 2]> = HashMap::new();
    let mut tasks = JoinSet::new();
    loop {
        let command = tokio::select! {
            command = commands.recv() => command,
            Some(_) = tasks.join_next() => continue,
        };
        match command {
            None => return,
            Some(Command::Serve(id, DnsSockets { udp, tcp, .. })) => {
                let resolver = Arc::new(Resolver {
                    id: id.clone(),
                    shared: shared.clone(),
                    queries: shared.pool.quota(),
                });
                let datagrams = tasks.spawn(serve_datagrams(udp, resolver.clone()));
                let streams = tasks.spawn(serve_streams(tcp, resolver));
                sandboxes.insert(id, [datagrams, streams]);
            }
            Some(Command::Stop(ids, done)) => {
                let stopped: Vec<_> = ids
                    .iter()
                    .filter_map(|id| sandboxes.remove(id))
                    .flatten()
                    .collect();
                stopped.iter().for_each(AbortHandle::abort);
                while !stopped.iter().all(AbortHandle::is_finished) {
                    tokio::task::yield_now().await;
                }
                let _ = done.send(());
            }
        }
    }
}

/// The server as one sandbox sees it.
struct Resolver {
    id: String,
    shared: Arc<Shared>,
    /// The sockets to upstream servers.
    queries: Quota,
}

impl Resolver {
    /// Returns what to do with a query, and who is asked if it is forwarded.
    fn decide(&self, question: &[u8], datagram: bool) -> (Outcome, Option<Upstream>) {
        let tables = self.shared.tables.read().unwrap_or_else(PoisonError::into_inner);
        let Some(view) = tables.views.get(&self.id) else {
            return (Outcome::Ignore, None);
        };
        let rotation = self.shared.rotation.fetch_add(1, Ordering::Relaxed);
        let outcome = answer(question, &tables, view, rotation, datagram);
        let upstream = match outcome {
            Outcome::Forward => view.upstream.clone(),
            _ => None,
        };
        (outcome, upstream)
    }

    async fn forward(&self, question: &[u8], upstream: Option<Upstream>, over_tcp: bool) -> Option<Vec<u8>> {
        let (conf, from) = upstream.as_ref()?.resolve(&self.shared.resolv_conf);
        let forwarder = &self.shared.forwarder;
        match forwarder
            .query(question, &conf, from, over_tcp, &self.queries)
            .await
        {
            Some(answer) => Some(answer),
            None => failure(question),
        }
    }
}

async fn serve_datagrams(socket: UdpSocket, resolver: Arc<Resolver>) {
    let Ok(socket) = tokio::net::UdpSocket::from_std(socket).map(Arc::new) else {
        return;
    };
    let mut waiting = JoinSet::new();
    let mut buffer = vec![0u8; 4096];
    loop {
        let received = tokio::select! {
            received = socket.recv_from(&mut buffer) => received,
            Some(_) = waiting.join_next() => continue,
        };
        let Ok((n, client)) = received else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let question = &buffer[..n];
        match resolver.decide(question, true) {
            (Outcome::Reply(reply), _) => {
                let _ = socket.send_to(&reply, client).await;
            }
            (Outcome::Forward, upstream) if waiting.len() < MAX_QUERIES => {
                let (question, resolver, socket) = (question.to_vec(), resolver.clone(), socket.clone());
                waiting.spawn(async move {
                    if let Some(reply) = resolver.forward(&question, upstream, false).await {
                        let _ = socket.send_to(&reply, client).await;
                    }
                });
            }
            (Outcome::Forward, _) => {
                if let Some(reply) = failure(question) {
                    let _ = socket.send_to(&reply, client).await;
                }
            }
            (Outcome::Ignore, _) => {}
        }
    }
}

async fn serve_streams(listener: TcpListener, resolver: Arc<Resolver>) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else {
        return;
    };
    let (mut open, connections) = (JoinSet::new(), resolver.shared.pool.quota());
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = open.join_next() => continue,
        };
        let Ok((mut stream, _)) = accepted else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let Some(permit) = connections.acquire().await else {
            continue;
        };
        let resolver = resolver.clone();
        open.spawn(async move {
            let _permit = permit;
            while let Ok(Ok(question)) = timeout(IDLE, read_message(&mut stream)).await {
                let reply = match resolver.decide(&question, false) {
                    (Outcome::Reply(reply), _) => Some(reply),
                    (Outcome::Forward, upstream) => resolver.forward(&question, upstream, true).await,
                    (Outcome::Ignore, _) => None,
                };
                let Some(reply) = reply else { return };
                if !matches!(
                    timeout(IDLE, write_message(&mut stream, &reply)).await,
                    Ok(Ok(()))
                ) {
                    return;
                }
            }
        });
    }
}
