//! Finds the driver of a volume, and the volumes of all drivers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::driver::VolumeDriver;
use super::plugin::PluginDriver;
use super::{Volumes, local};
use crate::error::{EngineError, Result};
use crate::plugin::{Client, Timeouts, kind};
use crate::proto::{ListVolumesReply, ListVolumesRequest};

impl Volumes {
    fn plugin_driver(&self, name: &str, timeouts: Timeouts) -> PluginDriver {
        PluginDriver {
            name: name.to_owned(),
            plugins: self.plugins.clone(),
            records: self.records.clone(),
            timeouts,
        }
    }

    /// The driver of a volume that this node has created or used.
    pub(super) fn driver_of(&self, volume: &str) -> Arc<dyn VolumeDriver> {
        match self.records.get(volume) {
            Some(record) => Arc::new(self.plugin_driver(&record.driver, Timeouts::DEFAULT)),
            None => self.local.clone(),
        }
    }

    pub(super) fn is_known(&self, volume: &str) -> bool {
        self.records.get(volume).is_some() || self.local.has(volume)
    }

    /// The driver of any volume: a plugin may have one that another node has created. `local` if none has it.
    pub(super) async fn locate(&self, volume: &str) -> Arc<dyn VolumeDriver> {
        let is_random = volume.len() == 64 && volume.bytes().all(|letter| letter.is_ascii_hexdigit());
        if is_random || self.is_known(volume) {
            return self.driver_of(volume);
        }
        let ask = |client: Arc<Client>| {
            let (driver, volume) = (
                self.plugin_driver(&client.name, Timeouts::QUICK),
                volume.to_owned(),
            );
            async move { driver.inspect(&volume).await.ok().map(|_| driver.name) }
        };
        match self
            .plugins
            .directory
            .ask_all(kind::VOLUME, ask)
            .await
            .into_iter()
            .flatten()
            .min()
        {
            Some(plugin) => Arc::new(self.plugin_driver(&plugin, Timeouts::DEFAULT)),
            None => self.local.clone(),
        }
    }

    /// The driver that a request names for a volume. If the volume exists, it must be that one's.
    pub(super) async fn driver_for(&self, volume: &str, wanted: &str) -> Result<Arc<dyn VolumeDriver>> {
        let driver: Arc<dyn VolumeDriver> = match wanted {
            "" => return Ok(self.locate(volume).await),
            local::NAME => self.local.clone(),
            name => {
                let found = self.plugins.directory.find(name);
                let plugin = found
                    .map_err(|error| error.context(format_args!("error looking up volume plugin {name}")))?;
                Arc::new(self.plugin_driver(&plugin.name, Timeouts::DEFAULT))
            }
        };
        let present = self.driver_of(volume);
        if self.is_known(volume) && present.name() != driver.name() {
            let text = format!(
                "the volume {volume} already exists with the driver {}, not {}: a volume name must be unique",
                present.name(),
                driver.name()
            );
            return Err(EngineError::conflict(text));
        }
        Ok(driver)
    }

    /// The volumes, sorted by name. Of a plugin that does not answer soon, those that this node knows.
    pub async fn list(&self, request: ListVolumesRequest) -> Result<ListVolumesReply> {
        let local = self.local.list(request.sizes).await?;
        if !request.plugins() {
            let known = self
                .records
                .all()
                .into_iter()
                .filter(|_| request.known_of_plugins());
            return Ok(ListVolumesReply {
                volumes: local.into_iter().chain(known).collect(),
                warnings: Vec::new(),
            });
        }
        let ask = |client: Arc<Client>| {
            let driver = self.plugin_driver(&client.name, Timeouts::QUICK);
            async move { driver.list(false).await.map(|volumes| (driver.name, volumes)) }
        };
        let (mut all, mut known, mut warnings) = (Vec::new(), self.records.all(), Vec::new());
        for answer in self.plugins.directory.ask_all(kind::VOLUME, ask).await {
            match answer {
                Ok((plugin, volumes)) => {
                    known.retain(|volume| volume.driver != plugin);
                    all.extend(volumes);
                }
                Err(error) => warnings.push(error.text),
            }
        }
        // Of volumes with the same name, the one that the name means comes last.
        all.sort_by_cached_key(|volume| self.driver_of(&volume.name).name() == volume.driver);
        let by_name: BTreeMap<_, _> = all
            .into_iter()
            .chain(known)
            .chain(local)
            .map(|volume| (volume.name.clone(), volume))
            .collect();
        Ok(ListVolumesReply {
            volumes: by_name.into_values().collect(),
            warnings,
        })
    }
}
