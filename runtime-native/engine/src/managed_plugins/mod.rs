//! Managed plugins: their files, and the containers that they run in.

mod create;
mod lifecycle;
mod transfer;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::name_locks::NameLocks;
use crate::plugin::{PluginAccess, PluginStore, Timeouts};
use crate::proto::{self, Plugin};
use crate::stream_socket::StreamSockets;
use crate::volume::Volumes;

/// The managed plugins of the node.
pub struct Plugins {
    store: Arc<PluginStore>,
    access: PluginAccess,
    containers: Arc<Containers>,
    volumes: Arc<Volumes>,
    stream_sockets: Arc<StreamSockets>,
    /// The containers of enabled plugins, by the plugins' ids.
    running: Mutex<HashMap<String, Arc<Container>>>,
    /// Held, by its id, while a plugin is changed.
    changing: NameLocks,
}

impl Plugins {
    /// [`Self::restore`] takes over those that run.
    pub fn new(
        store: Arc<PluginStore>,
        access: PluginAccess,
        containers: Arc<Containers>,
        volumes: Arc<Volumes>,
        stream_sockets: Arc<StreamSockets>,
    ) -> Self {
        Self {
            store,
            access,
            containers,
            volumes,
            stream_sockets,
            running: Mutex::default(),
            changing: NameLocks::default(),
        }
    }

    /// All of them, by name.
    pub fn list(&self) -> Vec<Plugin> {
        self.store.all().iter().map(|record| record.describe()).collect()
    }

    /// One by its name or id.
    pub fn inspect(&self, reference: &str) -> Result<Plugin> {
        Ok(self.store.find(reference)?.describe())
    }

    /// The plugins that can be used, also those that run by themselves.
    pub fn available(&self) -> Vec<proto::AvailablePlugin> {
        self.access.directory.available()
    }

    /// Calls a method of any plugin. Returns its answer.
    pub async fn call(&self, request: proto::CallPluginRequest) -> Result<String> {
        let body = serde_json::from_str(&request.body)
            .map_err(|e| EngineError::invalid(format!("invalid JSON for a plugin: {e}")))?;
        let total = Duration::from_millis(request.timeout_millis.into());
        let begun = std::time::Instant::now();
        let plugin = self
            .access
            .directory
            .get(
                &request.name,
                &request.kind,
                Timeouts {
                    connect: total,
                    total,
                },
            )
            .await?;
        // Rounded, since an error names it.
        let total = total.saturating_sub(Duration::from_millis(
            begun.elapsed().as_millis() as u64 / 100 * 100,
        ));
        let outcome = plugin
            .try_call(
                &request.method,
                body,
                Timeouts {
                    connect: total,
                    total,
                },
            )
            .await;
        outcome
            .map(|answer| answer.0.to_string())
            .map_err(|(_, error)| error)
    }

    /// Returns the socket from which the output of an enabled plugin can be read.
    pub fn logs(&self, request: proto::LogsRequest) -> Result<proto::StreamReply> {
        let plugin = self.inspect(&request.id)?;
        let container = self
            .running
            .lock()
            .expect("no panic while locked")
            .get(&plugin.id)
            .cloned();
        let disabled =
            || EngineError::conflict(format!("plugin {} is disabled, and so has no log", plugin.name));
        self.containers.logs_of(container.ok_or_else(disabled)?, request)
    }
}
