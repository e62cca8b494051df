//! The DNS server: a pair of sockets in each sandbox, and one thread for all of them.

use super::answer::{Outcome, answer, failure};
use super::forward::{Forwarder, read_message, write_message};
use super::names::{NetworkNames, SandboxView, Tables, Upstream};
use super::redirect::{self, ADDRESS};
use crate::kernel::netns::Netns;
use crate::kernel::nft::Nft;
use crate::types::error::{Context, Error, Kind, Result};
use std::collections::{HashMap, HashSet};
use std::net::{TcpListener, UdpSocket};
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
/// The maximum number of pending forwarded queries, and of TCP connections, per sandbox.
const MAX_CONCURRENT: usize = 128;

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
                let datagrams = tasks.spawn(serve_datagrams(udp, id.clone(), shared.clone()));
                let streams = tasks.spawn(serve_streams(tcp, id.clone(), shared.clone()));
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

impl Shared {
    /// Returns what to do with a query from this sandbox, and who is asked if it is forwarded.
    fn decide(&self, id: &str, question: &[u8], datagram: bool) -> (Outcome, Option<Upstream>) {
        let tables = self.tables.read().unwrap_or_else(PoisonError::into_inner);
        let Some(view) = tables.views.get(id) else {
            return (Outcome::Ignore, None);
        };
        let rotation = self.rotation.fetch_add(1, Ordering::Relaxed);
        let outcome = answer(question, &tables, view, rotation, datagram);
        let upstream = match outcome {
            Outcome::Forward => view.upstream.clone(),
            _ => None,
        };
        (outcome, upstream)
    }

    async fn forward(&self, question: &[u8], upstream: Option<Upstream>, over_tcp: bool) -> Option<Vec<u8>> {
        let (conf, from) = upstream.as_ref()?.resolve(&self.resolv_conf);
        match self.forwarder.query(question, &conf, from, over_tcp).await {
            Some(answer) => Some(answer),
            None => failure(question),
        }
    }
}

async fn serve_datagrams(socket: UdpSocket, id: String, shared: Arc<Shared>) {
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
        match shared.decide(&id, question, true) {
            (Outcome::Reply(reply), _) => {
                let _ = socket.send_to(&reply, client).await;
            }
            (Outcome::Forward, upstream) if waiting.len() < MAX_CONCURRENT => {
                let (question, shared, socket) = (question.to_vec(), shared.clone(), socket.clone());
                waiting.spawn(async move {
                    if let Some(reply) = shared.forward(&question, upstream, false).await {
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

async fn serve_streams(listener: TcpListener, id: String, shared: Arc<Shared>) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else {
        return;
    };
    let mut open = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if open.len() < MAX_CONCURRENT => accepted,
            Some(_) = open.join_next() => continue,
        };
        let Ok((mut stream, _)) = accepted else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let (id, shared) = (id.clone(), shared.clone());
        open.spawn(async move {
            while let Ok(Ok(question)) = timeout(IDLE, read_message(&mut stream)).await {
                let reply = match shared.decide(&id, &question, false) {
                    (Outcome::Reply(reply), _) => Some(reply),
                    (Outcome::Forward, upstream) => shared.forward(&question, upstream, true).await,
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
