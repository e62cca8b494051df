//! What plugins keep for this node: mounts, addresses, endpoints, networks and log streams. Each is recorded, with the calls
//! that end it, before it is asked for. So it is ended once, also if the engine is killed or the plugin is away for a while.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use creel_failure::Backoff;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::client::Outcome;
use super::{Answer, CallError, Client, Directory, Timeouts};
use crate::clock::now_nanos;
use crate::error::{EngineError, Result};
use crate::spawn::spawn;
use crate::write_file::write_file;

/// How long others wait for leases to end. After that they end in the background.
const RELEASE_WAIT: Duration = Duration::from_secs(10);
const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
/// How long a plugin that is away is tried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// One thing that a plugin keeps.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Lease {
    pub plugin: String,
    /// The id of the container, sandbox or network that has it.
    pub owner: String,
    /// The name of the volume, or the id of the network, that it is about.
    pub subject: String,
    /// Of a mount: where the host has it.
    pub path: PathBuf,
    /// The method and the body of the call that ends it.
    undo: (String, Value),
    /// Whether its owner has it beyond the operation that has asked for it.
    is_kept: bool,
    /// Whether an earlier engine has asked for it.
    #[serde(skip)]
    is_inherited: bool,
    /// While it is being ended: closed once that is done, or the plugin has turned out to be away.
    #[serde(skip)]
    ending: Option<watch::Receiver<()>>,
}

/// The leases of all plugins.
pub struct Leases {
    dir: PathBuf,
    directory: Arc<Directory>,
    /// By the time at which they began.
    all: Mutex<BTreeMap<i64, Lease>>,
}

/// The leases of an operation in progress. They end when this is dropped, unless [`Held::keep`] is called.
pub struct Held {
    leases: Arc<Leases>,
    owner: String,
    subject: String,
    ids: Vec<i64>,
}

impl Leases {
    pub(super) fn open(dir: PathBuf, directory: Arc<Directory>) -> Result<Self> {
        let mut all = BTreeMap::new();
        for file in fs::read_dir(&dir).into_iter().flatten().flatten() {
            let path = file.path();
            // An unfinished write: the lease is as it was before.
            if path.extension().is_some_and(|extension| extension == "tmp") {
                creel_failure::remove_leftover(path);
                continue;
            }
            match read(&path) {
                Ok((id, lease)) => drop(all.insert(id, lease)),
                Err(error) => {
                    tracing::error!(%error, ?path, "cannot read what a plugin keeps for this node; the file stays")
                }
            }
        }
        Ok(Self {
            dir,
            directory,
            all: Mutex::new(all),
        })
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<i64, Lease>> {
        self.all.lock().expect("no panic while locked")
    }

    /// Begins an operation, which has no leases yet.
    pub fn hold(self: &Arc<Self>, owner: &str, subject: &str) -> Held {
        Held {
            leases: self.clone(),
            owner: owner.to_owned(),
            subject: subject.to_owned(),
            ids: Vec::new(),
        }
    }

    /// A lease that its owner has kept, and that has not been released.
    pub fn find(&self, matches: impl Fn(&Lease) -> bool) -> Option<Lease> {
        self.all()
            .values()
            .find(|lease| lease.is_kept && lease.ending.is_none() && matches(lease))
            .cloned()
    }

    /// Whether a plugin keeps anything that is needed.
    pub fn uses(&self, plugin: &str) -> bool {
        self.all()
            .values()
            .any(|lease| lease.plugin == plugin && lease.ending.is_none())
    }

    /// The same without what it keeps for networks, which are their own owners.
    pub fn serves_containers(&self, plugin: &str) -> bool {
        self.all()
            .values()
            .any(|lease| lease.plugin == plugin && lease.ending.is_none() && lease.owner != lease.subject)
    }

    /// Ends leases that were kept, in the background.
    pub fn release(self: &Arc<Self>, matches: impl Fn(&Lease) -> bool) {
        self.end(|_, lease| lease.is_kept && matches(lease));
    }

    /// Ends the leases of earlier engines, except for those that were kept by an owner that still exists.
    pub fn release_inherited(self: &Arc<Self>, exists: impl Fn(&str) -> bool) {
        self.end(|_, lease| lease.is_inherited && !(lease.is_kept && exists(&lease.owner)));
    }

    /// Forgets the leases of a plugin that is gone for good.
    pub fn forget(&self, plugin: &str) {
        let ids: Vec<_> = self
            .all()
            .iter()
            .filter(|(_, lease)| lease.plugin == plugin)
            .map(|(id, _)| *id)
            .collect();
        ids.into_iter().for_each(|id| self.delete(id));
    }

    /// Waits until the matching leases that were released have ended, unless their plugin is away or slow.
    pub async fn settle(&self, matches: impl Fn(&Lease) -> bool) {
        let ending: Vec<_> = self
            .all()
            .values()
            .filter(|lease| matches(lease))
            .filter_map(|lease| lease.ending.clone())
            .collect();
        let end = Instant::now() + RELEASE_WAIT;
        for mut lease in ending {
            let _ = tokio::time::timeout_at(end, lease.changed()).await;
        }
    }

    /// Each plugin is called for one lease after the other, the newest first.
    fn end(self: &Arc<Self>, matches: impl Fn(i64, &Lease) -> bool) {
        let mut by_plugin: BTreeMap<String, (watch::Sender<()>, Vec<i64>)> = BTreeMap::new();
        for (id, lease) in self.all().iter_mut().rev() {
            if lease.ending.is_none() && matches(*id, lease) {
                let (waiters, ids) = by_plugin.entry(lease.plugin.clone()).or_default();
                lease.ending = Some(waiters.subscribe());
                ids.push(*id);
            }
        }
        for (waiters, ids) in by_plugin.into_values() {
            let leases = self.clone();
            spawn(async move {
                let mut waiters = Some(waiters);
                for id in ids {
                    leases.undo(id, &mut waiters).await;
                }
            });
        }
    }

    async fn undo(&self, id: i64, waiters: &mut Option<watch::Sender<()>>) {
        let (begun, mut delays) = (Instant::now(), Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY));
        loop {
            let Some(Lease {
                plugin,
                undo: (method, body),
                ..
            }) = self.all().get(&id).cloned()
            else {
                return;
            };
            let outcome = match self.directory.find(&plugin) {
                Ok(client) => client.try_call(&method, body, Timeouts::BACKGROUND).await,
                Err(error) => Err((CallError::Unreachable, error)),
            };
            match outcome {
                Ok(_) | Err((CallError::NotImplemented, _)) => break,
                Err((CallError::Unreachable | CallError::Unanswered, error))
                    if begun.elapsed() < RETRY_TIMEOUT =>
                {
                    if waiters.take().is_some() {
                        tracing::warn!(%error, "a plugin is away; {method} is sent when it is back");
                    }
                }
                Err((_, error)) => {
                    break tracing::warn!(%error, "a plugin may keep something that is not needed any more");
                }
            }
            sleep(delays.next_delay()).await;
        }
        self.delete(id);
    }

    fn save(&self, id: i64, lease: &Lease) -> Result<()> {
        fs::create_dir_all(&self.dir)
            .map_err(|e| EngineError::io(format_args!("create {}", self.dir.display()), e))?;
        let json =
            serde_json::to_vec(lease).map_err(|e| EngineError::internal(format!("encode a lease: {e}")))?;
        write_file(&self.dir.join(id.to_string()), &json, false)
    }

    fn delete(&self, id: i64) {
        creel_failure::remove_leftover(self.dir.join(id.to_string()));
        self.all().remove(&id);
    }
}

fn read(path: &Path) -> std::result::Result<(i64, Lease), Box<dyn std::error::Error>> {
    let id = path.file_name().unwrap_or_default().to_string_lossy().parse()?;
    let mut lease: Lease = serde_json::from_slice(&fs::read(path)?)?;
    lease.is_inherited = true;
    Ok((id, lease))
}

impl Held {
    /// Records something that a plugin keeps, and the call that ends it.
    pub fn add(&mut self, plugin: &Client, method: &str, body: Value) -> Result<()> {
        let lease = Lease {
            plugin: plugin.name.clone(),
            owner: self.owner.clone(),
            subject: self.subject.clone(),
            undo: (method.to_owned(), body),
            ..Lease::default()
        };
        let mut all = self.leases.all();
        let id = all
            .last_key_value()
            .map_or(0, |(last, _)| last + 1)
            .max(now_nanos());
        all.insert(id, lease.clone());
        drop(all);
        self.ids.push(id);
        self.leases.save(id, &lease)
    }

    /// Makes a call that `undo` ends. If the plugin answers after the limit, `undo` follows that answer.
    pub async fn acquire(
        &mut self,
        plugin: &Arc<Client>,
        call: (&'static str, Value),
        undo: (&str, Value),
        timeouts: Timeouts,
    ) -> Result<Answer> {
        self.try_acquire(plugin, call, undo, plugin.adjusted(timeouts))
            .await
            .map_err(|(_, error)| error)
    }

    /// The same with exactly these limits.
    pub async fn try_acquire(
        &mut self,
        plugin: &Arc<Client>,
        (method, body): (&'static str, Value),
        undo: (&str, Value),
        limits: Timeouts,
    ) -> Outcome {
        let mut pending = self.leases.hold(&self.owner, &self.subject);
        if let Err(error) = pending.add(plugin, undo.0, undo.1) {
            return Err((CallError::Unreachable, error));
        }
        let (sender, receiver) = oneshot::channel();
        let client = plugin.clone();
        spawn(async move {
            let total = limits.total.max(Timeouts::BACKGROUND.total);
            let outcome = client.try_call(method, body, Timeouts { total, ..limits }).await;
            if outcome
                .as_ref()
                .is_err_and(|(why, _)| *why != CallError::Unanswered)
            {
                std::mem::take(&mut pending.ids)
                    .into_iter()
                    .for_each(|id| pending.leases.delete(id));
            }
            let _ = sender.send((outcome, pending));
        });
        // A little longer, so that a plugin that cannot be reached is reported as such.
        let Ok(Ok((outcome, mut pending))) = timeout(limits.total + MIN_RETRY_DELAY, receiver).await else {
            return Err((CallError::Unanswered, plugin.late(method, limits.total)));
        };
        self.ids.append(&mut pending.ids);
        outcome
    }

    /// Leaves the leases to their owner, until [`Leases::release`].
    pub fn keep(mut self, path: PathBuf) -> Result<()> {
        for id in &self.ids {
            let lease = self.leases.all().get_mut(id).map(|lease| {
                (lease.is_kept, lease.path) = (true, path.clone());
                lease.clone()
            });
            lease.map_or(Ok(()), |lease| self.leases.save(*id, &lease))?;
        }
        self.ids.clear();
        Ok(())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if !self.ids.is_empty() {
            self.leases.end(|id, _| self.ids.contains(&id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin::PluginStore;

    #[test]
    fn a_lease_that_cannot_be_read_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let (root, dir) = (root.path(), root.path().join("leases"));
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("1"), r#"{"plugin": "disks"}"#).unwrap();
        fs::write(dir.join("2"), r#"{"plugin": "#).unwrap();
        fs::write(dir.join("3.tmp"), "{").unwrap();
        std::os::unix::fs::symlink("4", dir.join("4")).unwrap();
        let directory = Directory::new(Arc::new(PluginStore::open(root, root).unwrap()));
        let leases = Leases::open(dir.clone(), Arc::new(directory)).unwrap();
        assert!(leases.uses("disks"));
        let left = ["1", "2", "3.tmp", "4"].map(|name| dir.join(name).symlink_metadata().is_ok());
        assert_eq!(left, [true, true, false, true]);
    }
}
