//! Finds plugins by name and by kind: the managed ones that are enabled, and those that run by themselves.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::legacy::{self, Found};
use super::{Client, PluginStore, Timeouts};
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::AvailablePlugin;
use crate::spawn::spawn;

/// How often a plugin that does not say what it implements is asked without need.
const ACTIVATE_INTERVAL: Duration = Duration::from_secs(20);

/// All plugins that can be called.
pub struct Directory {
    store: Arc<PluginStore>,
    legacy: Mutex<HashMap<String, Legacy>>,
}

struct Legacy {
    found: Found,
    client: Arc<Client>,
    asked: Option<Instant>,
}

impl Directory {
    pub(super) fn new(store: Arc<PluginStore>) -> Self {
        Self {
            store,
            legacy: Mutex::default(),
        }
    }

    /// The plugin of this name, which is not called.
    pub fn find(&self, name: &str) -> Result<Arc<Client>> {
        let installed = self.store.named(name);
        if let Some(client) = installed.as_ref().and_then(|record| self.store.client(record)) {
            return Ok(Arc::new(client));
        }
        let Some(found) = legacy::find(name) else {
            self.legacy.lock().expect("no panic while locked").remove(name);
            let text = match installed {
                Some(record) => format!("plugin {} found but disabled", record.plugin.name),
                None => format!("plugin {name:?} not found"),
            };
            return Err(EngineError::new(ErrorCode::NoSuchPlugin, text));
        };
        let mut known = self.legacy.lock().expect("no panic while locked");
        if let Some(same) = known.get(name).filter(|known| known.found == found) {
            return Ok(same.client.clone());
        }
        let client = Arc::new(Client {
            name: name.to_owned(),
            address: found.address(name)?,
            kinds: OnceLock::new(),
            timeout: None,
            dirs: None,
        });
        known.insert(
            name.to_owned(),
            Legacy {
                found,
                client: client.clone(),
                asked: None,
            },
        );
        Ok(client)
    }

    /// Whether a managed plugin has this name, enabled or not.
    pub fn is_installed(&self, name: &str) -> bool {
        self.store.named(name).is_some()
    }

    /// The plugin of this name, which must be of this kind.
    pub async fn get(&self, name: &str, kind: &str, timeouts: Timeouts) -> Result<Arc<Client>> {
        let client = self.find(name)?;
        client.activate(timeouts).await?;
        if client.implements(kind) != Some(true) {
            return Err(EngineError::new(
                ErrorCode::NoSuchPlugin,
                format!("plugin {} is not a {kind}", client.name),
            ));
        }
        Ok(client)
    }

    fn all(&self) -> Vec<Arc<Client>> {
        let records = self.store.all();
        let managed = records
            .iter()
            .filter_map(|record| self.store.client(record).map(Arc::new));
        let others = legacy::names()
            .into_iter()
            .filter_map(|name| self.find(&name).ok());
        managed
            .chain(others.filter(|client| client.dirs.is_none()))
            .collect()
    }

    /// Asks all plugins of a kind at the same time. Those that do not say their kind in time are left out.
    pub async fn ask_all<T, F>(&self, kind: &'static str, ask: impl Fn(Arc<Client>) -> F) -> Vec<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let mut asking = JoinSet::new();
        for client in self
            .all()
            .into_iter()
            .filter(|client| client.implements(kind) != Some(false))
        {
            let answer = ask(client.clone());
            asking.spawn(async move {
                client.activate(Timeouts::QUICK).await.ok()?;
                match client.implements(kind)? {
                    true => Some(answer.await),
                    false => None,
                }
            });
        }
        asking.join_all().await.into_iter().flatten().collect()
    }

    /// The plugins whose kinds are known. The others are asked in the background.
    pub fn available(&self) -> Vec<AvailablePlugin> {
        let all = self.all();
        for legacy in self.legacy.lock().expect("no panic while locked").values_mut() {
            if legacy.client.kinds.get().is_none()
                && legacy.asked.is_none_or(|at| at.elapsed() > ACTIVATE_INTERVAL)
            {
                legacy.asked = Some(Instant::now());
                let client = legacy.client.clone();
                spawn(async move { client.activate(Timeouts::DEFAULT).await.map(drop) });
            }
        }
        let describe = |client: Arc<Client>| {
            Some(AvailablePlugin {
                name: client.name.clone(),
                kinds: client.kinds.get()?.clone(),
            })
        };
        all.into_iter().filter_map(describe).collect()
    }
}
