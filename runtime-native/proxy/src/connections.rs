//! Counts connections and their requests, to keep both within limits.

use crate::clients::client_key;
use crate::lock;
use crate::sockets::Role;
use crate::table::RouteState;
use hyper::header::HeaderValue;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

const MAX_CONNECTIONS: usize = 50_000;
/// Applies while half of all connections are in use.
const MAX_OF_CLIENT: usize = 256;
const MAX_REQUESTS_OF_ROUTE: usize = 10_000;

pub struct Connections {
    limit: usize,
    /// The number of all, and of each client.
    counts: Mutex<(usize, HashMap<IpAddr, usize>)>,
    none: Notify,
}

/// A client's connection, which counts as long as this exists.
pub struct Connection {
    all: &'static Connections,
    pub role: Role,
    pub address: IpAddr,
    /// The address as text.
    pub address_text: HeaderValue,
    requests: AtomicUsize,
    /// Whether a request has begun or ended since the last look.
    used: AtomicBool,
    /// Answers of which the client has yet to take a part, and whether it has taken one since the last look.
    unread: AtomicUsize,
    has_read: AtomicBool,
}

/// What has happened on a connection since the last look.
pub enum Use {
    Active,
    Idle,
    /// The client does not read its answers.
    Stalled,
}

impl Connections {
    /// A third of the files is left for connections to tasks.
    pub fn new(max_files: usize) -> Self {
        Self {
            limit: MAX_CONNECTIONS.min(max_files / 3 * 2),
            counts: Mutex::default(),
            none: Notify::new(),
        }
    }

    /// Counts a new connection, unless there are too many. Proxies in front are `trusted` with any share.
    pub fn admit(&'static self, role: Role, address: IpAddr, trusted: bool) -> Option<Arc<Connection>> {
        let address_text = HeaderValue::from_str(&address.to_string()).ok()?;
        let (total, clients) = &mut *lock(&self.counts);
        let own = clients.get(&client_key(address)).copied().unwrap_or(0);
        if *total >= self.limit || (*total >= self.limit / 2 && own >= MAX_OF_CLIENT && !trusted) {
            return None;
        }
        *total += 1;
        clients.insert(client_key(address), own + 1);
        Some(Arc::new(Connection {
            all: self,
            role,
            address,
            address_text,
            requests: AtomicUsize::new(0),
            used: AtomicBool::new(false),
            unread: AtomicUsize::new(0),
            has_read: AtomicBool::new(false),
        }))
    }

    pub async fn all_closed(&self) {
        loop {
            let none = self.none.notified();
            if lock(&self.counts).0 == 0 {
                return;
            }
            none.await;
        }
    }
}

impl Connection {
    pub fn look(&self) -> Use {
        let (used, has_read) = (self.used.swap(false, Relaxed), self.has_read.swap(false, Relaxed));
        if used || has_read {
            Use::Active
        } else if self.unread.load(Relaxed) > 0 {
            Use::Stalled
        } else if self.requests.load(Relaxed) > 0 {
            Use::Active
        } else {
            Use::Idle
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let (total, clients) = &mut *lock(&self.all.counts);
        let key = client_key(self.address);
        match clients.get_mut(&key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(clients.remove(&key)),
        }
        *total -= 1;
        if *total == 0 {
            self.all.none.notify_waiters();
        }
    }
}

/// A request from its header to the end of its answer.
pub struct Exchange {
    pub connection: Arc<Connection>,
    route: Option<Arc<RouteState>>,
    is_unread: bool,
}

impl Exchange {
    pub fn begin(connection: Arc<Connection>) -> Self {
        connection.requests.fetch_add(1, Relaxed);
        connection.used.store(true, Relaxed);
        Self {
            connection,
            route: None,
            is_unread: false,
        }
    }

    /// Counts the request for its route; false if the route has too many.
    pub fn enter(&mut self, route: &Arc<RouteState>) -> bool {
        self.route = Some(route.clone());
        route.requests.fetch_add(1, Relaxed) < MAX_REQUESTS_OF_ROUTE
    }

    /// Notes that the client is given a part of the answer, or that it has taken it.
    pub fn set_unread(&mut self, unread: bool) {
        if std::mem::replace(&mut self.is_unread, unread) == unread {
            return;
        }
        self.connection.has_read.store(true, Relaxed);
        match unread {
            true => self.connection.unread.fetch_add(1, Relaxed),
            false => self.connection.unread.fetch_sub(1, Relaxed),
        };
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.set_unread(false);
        self.connection.used.store(true, Relaxed);
        self.connection.requests.fetch_sub(1, Relaxed);
        if let Some(route) = &self.route {
            route.requests.fetch_sub(1, Relaxed);
        }
    }
}
