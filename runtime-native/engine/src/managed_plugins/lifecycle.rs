//! Enables, disables and removes managed plugins. An enabled one has a container with the restart policy `always`.

use std::sync::Arc;
use std::time::Duration;

use creel_failure::OrWarn;
use tokio::sync::OwnedMutexGuard;

use super::Plugins;
use crate::blocking::blocking;
use crate::container::Container;
use crate::error::{EngineError, ErrorCode, Result};
use crate::plugin::Timeouts;
use crate::plugin::store::Record;
use crate::proto::{EnablePluginRequest, EndPluginRequest, Plugin};
use crate::spawn::spawn;

/// The lines of a plugin's output that the error of a failed start has.
const LAST_LINES: usize = 5;

impl Plugins {
    /// Takes over the containers of plugins from an earlier engine, and finishes what that one has begun.
    pub async fn restore(self: &Arc<Self>, mut containers: Vec<Arc<Container>>) {
        for record in self.store.all() {
            let dirs = self.store.dirs(&record);
            let is_own = |container: &mut Arc<Container>| {
                record.process.is_some() && container.name() == record.plugin.id
            };
            let found = containers.extract_if(.., is_own).next();
            match found {
                Some(container) => drop(
                    self.running
                        .lock()
                        .expect("no panic while locked")
                        .insert(record.plugin.id.clone(), container),
                ),
                None if record.process.is_some() => {
                    let plugins = self.clone();
                    let changing = self.changing.lock(&record.plugin.id).await;
                    spawn(async move {
                        if let Err(error) = plugins.start(&record).await {
                            tracing::error!(%error, "cannot start a plugin");
                        }
                        drop(changing);
                    });
                }
                None => blocking(move || dirs.clean_up())
                    .await
                    .or_warn("clean up after a plugin"),
            }
        }
        for container in containers {
            if let Err(error) = self.containers.remove_one(&container, true, false).await {
                tracing::warn!(%error, "the container of a disabled plugin could not be removed");
            }
        }
    }

    async fn lock(&self, reference: &str) -> Result<(Arc<Record>, OwnedMutexGuard<()>)> {
        let id = self.store.find(reference)?.plugin.id.clone();
        let changing = self.changing.lock(&id).await;
        Ok((self.store.find(&id)?, changing))
    }

    /// A plugin that has to be disabled for `what`, and stays so until the lock is dropped.
    pub(super) async fn lock_disabled(
        &self,
        reference: &str,
        what: &str,
    ) -> Result<(Arc<Record>, OwnedMutexGuard<()>)> {
        let (record, changing) = self.lock(reference).await?;
        match record.process {
            Some(_) => Err(EngineError::conflict(format!(
                "plugin {} must be disabled before {what}",
                record.plugin.name
            ))),
            None => Ok((record, changing)),
        }
    }

    async fn save(&self, record: Record) -> Result<()> {
        let store = self.store.clone();
        blocking(move || store.save(record)).await
    }

    /// Replaces the settings.
    pub async fn configure(&self, reference: &str, settings: String) -> Result<()> {
        let (record, _changing) = self.lock_disabled(reference, "changing its settings").await?;
        self.save(Record {
            plugin: Plugin {
                settings,
                ..record.plugin.clone()
            },
            ..(*record).clone()
        })
        .await
    }

    /// Starts a plugin, and makes it available once it accepts connections.
    pub async fn enable(&self, request: EnablePluginRequest) -> Result<()> {
        let (record, _changing) = self.lock(&request.name).await?;
        if record.process.is_some() {
            return Err(EngineError::conflict(format!(
                "plugin {} is already enabled",
                record.plugin.name
            )));
        }
        if record.plugin.digest != request.digest {
            return Err(EngineError::conflict(format!(
                "plugin {} has just been upgraded: try again",
                record.plugin.name
            )));
        }
        let record = Record {
            process: Some(request.process.unwrap_or_default()),
            ..(*record).clone()
        };
        let enabled = async {
            let container = self.start(&record).await?;
            self.wait_until_listening(&record, &container).await?;
            self.save(record.clone()).await
        };
        let Err(error) = enabled.await else { return Ok(()) };
        self.stop(&record).await.or_warn("stop a plugin that has failed");
        Err(error.context(format_args!("cannot enable plugin {}", record.plugin.name)))
    }

    async fn start(&self, record: &Record) -> Result<Arc<Container>> {
        let dirs = self.store.dirs(record);
        let mut spec = record
            .process
            .clone()
            .and_then(|process| process.spec)
            .unwrap_or_default();
        spec.image.clone_from(&record.plugin.name);
        spec.mounts.extend(dirs.mounts());
        let container = self
            .containers
            .create_plugin(record.plugin.id.clone(), spec, dirs)
            .await?;
        self.running
            .lock()
            .expect("no panic while locked")
            .insert(record.plugin.id.clone(), container.clone());
        let operation = container.operation.lock().await;
        self.containers.start_if_stopped(&container).await?;
        drop(operation);
        Ok(container)
    }

    async fn wait_until_listening(&self, record: &Record, container: &Container) -> Result<()> {
        let Some(client) = self.store.client(record) else {
            return Ok(());
        };
        let limit: Duration = client.adjusted(Timeouts::DEFAULT).total;
        let mut watched = container.watch();
        let exited = async {
            watched
                .wait_for(|watched| watched.exits > 0)
                .await
                .map_or(0, |watched| watched.exit_code)
        };
        let socket = record.process.as_ref().map_or("", |process| &process.socket);
        let why = tokio::select! {
            connected = client.connect(limit) => match connected {
                Ok(_) => return Ok(()),
                Err(_) => format!("it does not listen on /run/docker/plugins/{socket} after {} s", limit.as_secs()),
            },
            code = exited => format!("it exited with code {code}"),
        };
        let text = [why, last_output(container)].join(": ");
        Err(EngineError::new(
            ErrorCode::PluginFailed,
            text.trim_end_matches(": "),
        ))
    }

    /// Ends a plugin's process, and removes its container and mounts.
    async fn stop(&self, record: &Record) -> Result<()> {
        let container = self
            .running
            .lock()
            .expect("no panic while locked")
            .remove(&record.plugin.id);
        if let Some(container) = container {
            self.containers.remove_plugin(&container).await?;
        }
        let dirs = self.store.dirs(record);
        blocking(move || dirs.clean_up()).await
    }

    /// Stops a plugin that is not in use.
    pub async fn disable(&self, request: EndPluginRequest) -> Result<()> {
        let (record, _changing) = self.lock(&request.name).await?;
        if record.process.is_none() {
            return Err(EngineError::conflict(format!(
                "plugin {} is already disabled",
                record.plugin.name
            )));
        }
        self.check_unused(&record, &request)?;
        self.turn_off(&record).await
    }

    async fn turn_off(&self, record: &Record) -> Result<()> {
        self.access
            .leases
            .settle(|lease| lease.plugin == record.plugin.name)
            .await;
        self.save(Record {
            process: None,
            ..record.clone()
        })
        .await?;
        self.stop(record).await
    }

    fn check_unused(&self, record: &Record, request: &EndPluginRequest) -> Result<()> {
        let name = &record.plugin.name;
        let user = match self.volumes.of_plugin(name) {
            _ if request.unless_active && self.access.leases.serves_containers(name) => {
                "a container".to_owned()
            }
            _ if request.force => return Ok(()),
            Some(volume) => format!("the volume {volume}"),
            None if self.access.leases.uses(name) => "a container or a network".to_owned(),
            None => return Ok(()),
        };
        Err(EngineError::conflict(format!(
            "plugin {name} is in use by {user}"
        )))
    }

    /// Removes a plugin that is disabled and not in use, with its files.
    pub async fn remove(&self, request: EndPluginRequest) -> Result<()> {
        let (record, _changing) = self.lock(&request.name).await?;
        let name = &record.plugin.name;
        if self
            .store
            .named(self.containers.default_log_driver())
            .is_some_and(|driver| driver.plugin.id == record.plugin.id)
        {
            return Err(EngineError::conflict(format!(
                "plugin {name} is this node's log-driver: change that setting first"
            )));
        }
        self.check_unused(&record, &request)?;
        if record.process.is_some() {
            if !request.force {
                return Err(EngineError::conflict(format!("plugin {name} is enabled")));
            }
            self.turn_off(&record).await?;
        }
        self.access.leases.forget(name);
        let (store, record) = (self.store.clone(), record.clone());
        blocking(move || store.remove(&record)).await
    }

    /// Ends all plugins, for a shutdown of the machine. The next engine starts them again.
    pub async fn stop_all(&self) {
        self.access.leases.settle(|_| true).await;
        let containers = self
            .running
            .lock()
            .expect("no panic while locked")
            .values()
            .cloned()
            .collect();
        self.containers.end_all(containers).await;
        for record in self.store.all() {
            let dirs = self.store.dirs(&record);
            blocking(move || dirs.clean_up())
                .await
                .or_warn("clean up after a plugin");
        }
    }
}

fn last_output(container: &Container) -> String {
    let log = std::fs::read_to_string(&container.definition().log_path).unwrap_or_default();
    let text = |line: &str| {
        Some(
            serde_json::from_str::<serde_json::Value>(line).ok()?["log"]
                .as_str()?
                .trim()
                .to_owned(),
        )
    };
    let mut lines: Vec<_> = log.lines().rev().take(LAST_LINES).filter_map(text).collect();
    lines.reverse();
    lines.join("; ")
}
