//! Connections to a task on this node, or to the proxy of another node.

mod early;
mod loss;
mod multiplexed;

use crate::counters::metrics::Responses;
use crate::counters::probation::Tally;
use crate::lock;
use crate::protocol::limits::{MAX_BUFFER_BYTES, MAX_FIELDS};
use crate::protocol::upload::Upload;
use crate::system::sockets;
use crate::system::workers::{self, MAX_WORKERS};
use crate::tls::peers::{self, PeerIdentity};
use crate::tls::tasks;
use crate::upstream::early::ReadToEnd;
use crate::upstream::loss::{Link, Links};
use crate::upstream::multiplexed::Multiplexed;
use creel_failure::Backoff;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// Leaves time for one lost packet.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Unused connections are closed after one to two of these.
const IDLE: Duration = Duration::from_secs(15);
/// A task may close an unused connection at any moment, and some do after two seconds. So a request that cannot be repeated takes
/// none that is older than this.
const FRESH: Duration = Duration::from_secs(1);
const MAX_IDLE: usize = 256;

/// What an upstream needs from the proxy that has it.
pub trait Owner: Sync {
    /// The current key for connections to other proxies.
    fn identity(&self) -> Option<Arc<PeerIdentity>>;
    fn upstream_recovered(&self);
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Place {
    Task {
        id: String,
        address: SocketAddr,
        pid: i32,
        /// The host to ask for by TLS, if the task speaks that.
        tls: Option<String>,
    },
    Node {
        id: String,
        address: SocketAddr,
        key: Vec<u8>,
    },
}

pub enum Sender {
    Http1(http1::SendRequest<Upload>),
    Http2(Multiplexed),
}

pub struct Upstream {
    place: Place,
    pub tally: Tally,
    pub responses: Responses,
    requests: AtomicUsize,
    withdrawn: AtomicBool,
    is_down: AtomicBool,
    error: Mutex<String>,
    /// One for each thread.
    pools: [Mutex<Pool>; MAX_WORKERS],
    /// When a node was last asked whether it is there, and whether it was lost.
    checked: tokio::sync::Mutex<Option<(Instant, bool)>>,
    links: Arc<Mutex<Links>>,
}

/// Unused connections, each with the time of its last use.
#[derive(Default)]
struct Pool {
    http1: Vec<(http1::SendRequest<Upload>, Instant)>,
    /// Also while they are in use.
    http2: Vec<(Multiplexed, Instant)>,
    is_pruned: bool,
}

/// A request's claim to an upstream: its task is not stopped while this exists.
pub struct Lease(pub Arc<Upstream>);

impl Drop for Lease {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, SeqCst);
    }
}

impl Upstream {
    pub fn new(place: Place) -> Arc<Self> {
        Arc::new(Self {
            place,
            tally: Tally::default(),
            responses: Responses::default(),
            requests: AtomicUsize::new(0),
            withdrawn: AtomicBool::new(false),
            is_down: AtomicBool::new(false),
            error: Mutex::default(),
            pools: Default::default(),
            checked: tokio::sync::Mutex::default(),
            links: Arc::default(),
        })
    }

    pub fn is_local(&self) -> bool {
        matches!(self.place, Place::Task { .. })
    }

    pub fn is_usable(&self) -> bool {
        !self.is_down.load(SeqCst) && !self.withdrawn.load(SeqCst)
    }

    /// Counts first and looks then, so that a drain either waits for the request or keeps it away.
    pub fn lease(self: &Arc<Self>) -> Option<Lease> {
        self.requests.fetch_add(1, SeqCst);
        let lease = Lease(self.clone());
        (!self.withdrawn.load(SeqCst)).then_some(lease)
    }

    pub fn withdraw(&self) {
        self.withdrawn.store(true, SeqCst);
        self.close_unused();
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        lock(&self.pools[workers::current()])
    }

    fn close_unused(&self) {
        for pool in &self.pools {
            let mut pool = lock(pool);
            (pool.http1, pool.http2) = (Vec::new(), Vec::new());
        }
    }

    pub fn has_requests_of(&self, task: &str) -> bool {
        matches!(&self.place, Place::Task { id, .. } if id == task) && self.requests.load(SeqCst) > 0
    }

    pub fn open_requests(&self) -> usize {
        self.requests.load(SeqCst)
    }

    /// The counts of a task on this node, for creeld.
    pub fn visits(&self) -> Option<Value> {
        match &self.place {
            Place::Task { id, .. } => self.tally.report(id),
            Place::Node { .. } => None,
        }
    }

    /// The metrics of a task on this node, for creeld; none before its first request.
    pub fn metrics(&self) -> Option<Value> {
        let (Place::Task { id, .. }, false) = (&self.place, self.responses.is_empty()) else {
            return None;
        };
        let mut report = self.responses.report();
        report["id"] = json!(id);
        Some(report)
    }

    /// Why it gets no requests, for creeld.
    pub fn failure(&self) -> Option<Value> {
        let (Place::Task { id, address, .. } | Place::Node { id, address, .. }) = &self.place;
        let report =
            || json!({ "id": id, "isTask": self.is_local(), "addr": address, "error": *lock(&self.error) });
        self.is_down.load(SeqCst).then(report)
    }

    /// An open connection that can take a request.
    pub fn reuse(&self, http2: bool, is_repeatable: bool) -> Option<Sender> {
        let mut pool = self.pool();
        if http2 {
            let (sender, used) = pool.http2.iter_mut().find(|(sender, _)| sender.has_room())?;
            *used = Instant::now();
            return Some(Sender::Http2(sender.clone()));
        }
        let is_safe = |used: Instant| is_repeatable || !self.is_local() || used.elapsed() < FRESH;
        let index = pool
            .http1
            .iter()
            .rposition(|(sender, used)| sender.is_ready() && is_safe(*used))?;
        Some(Sender::Http1(pool.http1.remove(index).0))
    }

    /// Keeps a connection for further requests.
    pub fn keep(self: &Arc<Self>, sender: Sender) {
        let mut pool = self.pool();
        match sender {
            _ if self.withdrawn.load(SeqCst) => return,
            Sender::Http1(sender) if sender.is_closed() => return,
            Sender::Http1(sender) => pool.http1.push((sender, Instant::now())),
            Sender::Http2(sender) => {
                pool.http2.retain(|(each, _)| !each.sender.is_closed());
                pool.http2.push((sender, Instant::now()));
            }
        }
        if pool.http1.len() > MAX_IDLE {
            pool.http1.remove(0);
        }
        if !std::mem::replace(&mut pool.is_pruned, true) {
            tokio::spawn(prune(Arc::downgrade(self)));
        }
    }

    /// The next request by HTTP/2 opens a new connection.
    pub fn forget_http2(&self) {
        self.pool().http2.clear();
    }

    /// Opens a connection. If that fails, the upstream gets no requests until it works again.
    pub async fn connect(self: &Arc<Self>, proxy: &'static dyn Owner, http2: bool) -> Option<Sender> {
        let opened = self.open(proxy, http2).await;
        if let Ok(Sender::Http2(sender)) = &opened {
            self.keep(Sender::Http2(sender.clone()));
        }
        self.watch_for_loss(proxy);
        opened.map_err(|error| self.mark_down(proxy, &error)).ok()
    }

    async fn open(&self, proxy: &dyn Owner, http2: bool) -> io::Result<Sender> {
        let stream = self.dial().await?;
        match &self.place {
            Place::Task { tls: None, .. } => handshake(stream, http2, 1).await,
            Place::Task { tls: Some(host), .. } => {
                let secured = timeout(HANDSHAKE_TIMEOUT, tasks::connect(stream, host, http2));
                handshake(secured.await??, http2, 1).await
            }
            Place::Node { key, .. } => {
                let secured = timeout(
                    HANDSHAKE_TIMEOUT,
                    peers::connect(proxy.identity(), stream, key, http2),
                );
                // Between nodes, an answer has some fields more.
                handshake(Link::new(secured.await??, &self.links), http2, 2).await
            }
        }
    }

    async fn dial(&self) -> io::Result<TcpStream> {
        let (Place::Task { address, .. } | Place::Node { address, .. }) = self.place;
        // Another container may have the address by now, and creeld may not be there to say so.
        if matches!(self.place, Place::Task { pid, .. } if has_ended(pid)) {
            return Err(io::Error::other("the task has ended"));
        }
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        let stream = stream.map_err(|_| io::Error::other("no answer"))??;
        sockets::tune(&socket2::SockRef::from(&stream))?;
        Ok(stream)
    }

    /// Whether the node has stopped answering, which its open connections would not tell for minutes.
    pub async fn is_lost(self: &Arc<Self>, proxy: &'static dyn Owner) -> bool {
        if self.is_local() {
            return false;
        }
        let mut checked = self.checked.lock().await;
        if let Some((_, is_lost)) = checked.filter(|(at, _)| at.elapsed() < FRESH) {
            return is_lost;
        }
        // A proxy that refuses is retired, and still serves its connections.
        let error = self
            .dial()
            .await
            .err()
            .filter(|error| error.kind() != io::ErrorKind::ConnectionRefused);
        *checked = Some((Instant::now(), error.is_some()));
        error.map(|error| self.mark_down(proxy, &error)).is_some()
    }

    fn mark_down(self: &Arc<Self>, proxy: &'static dyn Owner, error: &io::Error) {
        *lock(&self.error) = error.to_string();
        if !self.is_down.swap(true, SeqCst) {
            self.close_unused();
            tokio::spawn(await_return(proxy, self.clone()));
            self.watch_for_loss(proxy);
        }
    }
}

async fn await_return(proxy: &'static dyn Owner, upstream: Arc<Upstream>) {
    let mut delays = Backoff::new(Duration::from_millis(25), Duration::from_secs(1));
    while !upstream.withdrawn.load(SeqCst) {
        sleep(delays.next_delay()).await;
        if upstream.open(proxy, false).await.is_ok() {
            upstream.is_down.store(false, SeqCst);
            return proxy.upstream_recovered();
        }
    }
}

async fn prune(upstream: Weak<Upstream>) {
    loop {
        sleep(IDLE).await;
        let Some(upstream) = upstream.upgrade() else {
            return;
        };
        let mut pool = upstream.pool();
        pool.http1
            .retain(|(sender, used)| !sender.is_closed() && used.elapsed() < IDLE);
        pool.http2.retain(|(each, used)| {
            !each.sender.is_closed() && (each.requests() > 0 || used.elapsed() < IDLE)
        });
        if pool.http1.is_empty() && pool.http2.is_empty() {
            return *pool = Pool::default();
        }
    }
}

/// `room` multiplies the limits for the header of an answer.
async fn handshake<S>(stream: S, http2: bool, room: usize) -> io::Result<Sender>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    if http2 {
        return Multiplexed::handshake(stream).await.map(Sender::Http2);
    }
    let (sender, connection) = http1::Builder::new()
        .max_buf_size(MAX_BUFFER_BYTES * room)
        .max_headers(MAX_FIELDS * room)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .handshake(TokioIo::new(ReadToEnd::new(stream)))
        .await
        .map_err(io::Error::other)?;
    tokio::spawn(connection.with_upgrades());
    Ok(Sender::Http1(sender))
}

fn has_ended(pid: i32) -> bool {
    let pid = rustix::process::Pid::from_raw(pid.max(0));
    pid.is_some_and(|pid| rustix::process::test_kill_process(pid) == Err(rustix::io::Errno::SRCH))
}
