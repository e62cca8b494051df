//! Counts connections and their requests, to keep both within limits.

use crate::counters::clients::client_key;
use crate::lock;
use crate::system::sockets::Role;
use hyper::header::HeaderValue;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

const MAX_CONNECTIONS: usize = 50_000;
/// Applies while half of all connections are in use.
const MAX_OF_CLIENT: usize = 256;
/// Connections beyond the limits that are kept until their client has read why it is refused.
const MAX_SURPLUS: usize = 128;
const MAX_REQUESTS_OF_ROUTE: usize = 10_000;
/// Without `client-timeout`. A slow reader's kernel takes nothing until hundreds of kilobytes of its buffer are free.
const READ_PAUSE_SECONDS: u32 = 5 * 60;

pub struct Connections {
    limit: usize,
    /// The number of all, and of each client.
    counts: Mutex<(usize, HashMap<IpAddr, usize>)>,
    /// How many of them are surplus; changed with `counts`.
    surplus: AtomicUsize,
    none: Notify,
}

/// A client's connection, which counts as long as this exists.
pub struct Connection {
    all: &'static Connections,
    pub role: Role,
    pub address: IpAddr,
    /// Whether it is that of a proxy in front.
    pub is_trusted: bool,
    /// Whether a balancer of TCP has not said whose it is. What the requests claim may then be anybody's.
    pub hides_client: bool,
    /// Whether it is beyond the limits, and gets only a refusal.
    pub is_surplus: bool,
    /// The longest `client-timeout` of the routes that it has asked.
    client_seconds: AtomicU32,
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
            surplus: AtomicUsize::new(0),
            none: Notify::new(),
        }
    }

    /// Counts a new connection, unless there are too many. Proxies in front are trusted with any share.
    pub fn admit(&'static self, role: Role, address: IpAddr, is_trusted: bool) -> Option<Arc<Connection>> {
        let address_text = HeaderValue::from_str(&address.to_string()).ok()?;
        let (total, clients) = &mut *lock(&self.counts);
        let own = clients.get(&client_key(address)).copied().unwrap_or(0);
        let surplus = self.surplus.load(Relaxed);
        let served = *total - surplus;
        let is_surplus =
            served >= self.limit || (served >= self.limit / 2 && own >= MAX_OF_CLIENT && !is_trusted);
        if is_surplus && (surplus >= MAX_SURPLUS || role == Role::Peers) {
            return None;
        }
        self.surplus.fetch_add(is_surplus.into(), Relaxed);
        *total += 1;
        clients.insert(client_key(address), own + 1);
        Some(Arc::new(Connection {
            all: self,
            role,
            address,
            is_trusted,
            hides_client: false,
            is_surplus,
            client_seconds: AtomicU32::new(0),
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
    /// How long the client may take nothing of an answer.
    pub fn client_timeout(&self) -> Duration {
        Duration::from_secs(self.client_seconds.load(Relaxed).into())
    }

    pub fn has_requests(&self) -> bool {
        self.requests.load(Relaxed) > 0
    }

    pub fn look(&self) -> Use {
        let (used, has_read) = (self.used.swap(false, Relaxed), self.has_read.swap(false, Relaxed));
        if used || has_read {
            Use::Active
        } else if self.unread.load(Relaxed) > 0 {
            Use::Stalled
        } else if self.has_requests() {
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
        self.all.surplus.fetch_sub(self.is_surplus.into(), Relaxed);
        if *total == 0 {
            self.all.none.notify_waiters();
        }
    }
}

/// A request from its header to the end of its answer.
pub struct Exchange {
    pub connection: Arc<Connection>,
    route_requests: Option<Arc<AtomicUsize>>,
    is_unread: bool,
}

impl Exchange {
    pub fn begin(connection: Arc<Connection>) -> Self {
        connection.requests.fetch_add(1, Relaxed);
        connection.used.store(true, Relaxed);
        Self {
            connection,
            route_requests: None,
            is_unread: false,
        }
    }

    /// Counts the request for its route; false if the route has too many.
    pub fn enter(&mut self, route_requests: &Arc<AtomicUsize>, client_timeout_seconds: u32) -> bool {
        let seconds = match client_timeout_seconds {
            0 => READ_PAUSE_SECONDS,
            seconds => seconds,
        };
        self.connection.client_seconds.fetch_max(seconds, Relaxed);
        self.route_requests = Some(route_requests.clone());
        route_requests.fetch_add(1, Relaxed) < MAX_REQUESTS_OF_ROUTE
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
        if let Some(requests) = &self.route_requests {
            requests.fetch_sub(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_a_few_connections_beyond_the_limit_to_refuse_them() {
        let connections: &'static Connections = Box::leak(Box::new(Connections::new(3)));
        let admit = || connections.admit(Role::Http, [192, 0, 2, 1].into(), false);
        let mut open: Vec<_> = std::iter::from_fn(admit).collect();
        assert_eq!(open.len(), 2 + MAX_SURPLUS);
        assert_eq!(open.iter().position(|it| it.is_surplus), Some(2));
        open.remove(0);
        assert!(!admit().unwrap().is_surplus);
    }
}
