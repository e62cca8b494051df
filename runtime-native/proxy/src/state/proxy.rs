//! What all connections of the process share.

use crate::config::Entries;
use crate::counters::connections::Connections;
use crate::lock;
use crate::state::access_log::AccessLog;
use crate::state::auth::Passwords;
use crate::state::readiness::Readiness;
use crate::state::sleep::Demand;
use crate::state::table::Table;
use crate::system::sockets::Sockets;
use crate::system::workers::Workers;
use crate::tls::peers::PeerIdentity;
use crate::upstream::{Owner, Upstream};
use serde_json::Value;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout_at};

const DRAIN_CHECK: Duration = Duration::from_millis(20);

pub struct Proxy {
    entries: Mutex<Entries>,
    table: RwLock<Arc<Table>>,
    /// Notified when the table changes, and when a task or node answers again.
    pub changed: Notify,
    /// Upstreams that get no new requests, as long as they have old ones.
    withdrawn: Mutex<Vec<Weak<Upstream>>>,
    pub sockets: Mutex<Sockets>,
    /// Whether the process accepts no more connections, and ends with its last one.
    pub retired: watch::Sender<bool>,
    pub connections: Connections,
    pub workers: Workers,
    pub passwords: Passwords,
    pub readiness: Readiness,
    pub demand: Demand,
    pub access_log: Arc<AccessLog>,
}

impl Proxy {
    pub fn new(sockets: Sockets, max_files: usize, threads: usize) -> std::io::Result<Self> {
        Ok(Self {
            entries: Mutex::default(),
            table: RwLock::default(),
            changed: Notify::new(),
            withdrawn: Mutex::default(),
            sockets: Mutex::new(sockets),
            retired: watch::Sender::new(false),
            connections: Connections::new(max_files),
            workers: Workers::start(threads)?,
            passwords: Passwords::default(),
            readiness: Readiness::default(),
            demand: Demand::default(),
            access_log: AccessLog::start()?,
        })
    }

    pub fn table(&self) -> Arc<Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Changes entries; with `full`, all others are removed. Returns the errors of those that it has left out.
    pub fn apply(&'static self, full: bool, set: HashMap<String, String>, remove: &[String]) -> Vec<String> {
        let mut entries = lock(&self.entries);
        if full {
            entries.retain(|key, _| set.contains_key(key));
        }
        for key in remove {
            entries.remove(key);
        }
        let mut errors = Vec::new();
        for (key, json) in set {
            if entries.get(&key).is_some_and(|(_, known)| *known == json) {
                continue;
            }
            match serde_json::from_str(&json) {
                Ok(entry) => drop(entries.insert(key, (entry, json))),
                Err(error) => {
                    entries.remove(&key);
                    errors.push(format!("{key}: {error}"));
                }
            }
        }
        let before = self.table();
        let table = Arc::new(Table::new(&entries, &before));
        *self.table.write().unwrap_or_else(PoisonError::into_inner) = table.clone();
        let mut withdrawn = lock(&self.withdrawn);
        withdrawn.retain(|upstream| upstream.strong_count() > 0);
        for (place, upstream) in &before.upstreams {
            if !table.upstreams.contains_key(place) {
                upstream.withdraw();
                withdrawn.push(Arc::downgrade(upstream));
            }
        }
        let earlier = withdrawn.iter().filter_map(Weak::upgrade);
        for upstream in table.upstreams.values().cloned().chain(earlier) {
            upstream.note_live_nodes(self, &table.live_nodes);
        }
        self.demand.prune(&table);
        self.changed.notify_waiters();
        errors
    }

    /// The JSON of all entries, by key.
    pub fn dump(&self) -> Value {
        let entries = lock(&self.entries);
        entries
            .iter()
            .map(|(key, (_, json))| (key.clone(), json.as_str()))
            .collect()
    }

    /// Waits until a task that was removed from the entries has no requests, or for `timeout`.
    pub async fn drain(&self, task: &str, timeout: Duration) {
        let is_busy = || {
            let withdrawn = lock(&self.withdrawn);
            withdrawn
                .iter()
                .filter_map(Weak::upgrade)
                .any(|upstream| upstream.has_requests_of(task))
        };
        let end = Instant::now() + timeout;
        while is_busy() && Instant::now() < end {
            sleep(DRAIN_CHECK).await;
        }
    }

    /// Waits until `find` finds something in the table, at most until `end`.
    pub async fn wait_for<T>(&self, end: Instant, find: impl Fn(&Table) -> Option<T>) -> Option<T> {
        loop {
            let changed = self.changed.notified();
            if let Some(found) = find(&self.table()) {
                return Some(found);
            }
            timeout_at(end, changed).await.ok()?;
        }
    }

    /// Waits until the process is retired and has no routes.
    pub async fn out_of_service(&self) {
        // the sender lasts as long as the process
        let _ = self.retired.subscribe().wait_for(|retired| *retired).await;
        loop {
            let changed = self.changed.notified();
            if self.table().routes.is_empty() {
                return;
            }
            changed.await;
        }
    }

    pub fn retire(&self) {
        lock(&self.sockets).listeners.clear();
        self.retired.send_replace(true);
    }
}

impl Owner for Proxy {
    fn identity(&self) -> Option<Arc<PeerIdentity>> {
        self.table().identity.clone()
    }

    fn upstream_recovered(&self) {
        self.changed.notify_waiters();
    }
}
