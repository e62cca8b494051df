//! Named volumes of the node, whatever their driver.

mod driver;
mod local;
mod lookup;
mod mounts;
mod plugin;
mod records;

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::blocking::blocking;
use crate::error::{EngineError, ErrorCode, Result};
use crate::events::Events;
use crate::ids;
use crate::name_locks::NameLocks;
use crate::plugin::PluginAccess;
use crate::proto::{LabelVolumeRequest, Volume};
use crate::spawn::spawn;

use local::Local;
use records::Records;

/// Docker's label for anonymous volumes. `docker volume prune` removes them.
pub const ANONYMOUS: &str = "com.docker.volume.anonymous";

/// The containers that use volumes.
pub trait VolumeUsers: Send + Sync {
    /// The ids of those that mount a volume.
    fn users(&self, volume: &str) -> Vec<String>;
}

/// The volumes of the node.
pub struct Volumes {
    local: Arc<Local>,
    plugins: PluginAccess,
    records: Arc<Records>,
    users: Arc<dyn VolumeUsers>,
    events: Arc<Events>,
    /// Volumes of containers that are being created, and are not among `users` yet.
    claimed: Mutex<Vec<String>>,
    /// Held while a volume is created or removed.
    changing: NameLocks,
}

impl Volumes {
    /// Opens the volumes below the data root.
    pub fn open(
        data_root: &Path,
        plugins: PluginAccess,
        users: Arc<dyn VolumeUsers>,
        events: Arc<Events>,
    ) -> Result<Self> {
        Ok(Self {
            local: Arc::new(Local::open(data_root)?),
            plugins,
            records: Arc::new(Records::open(data_root.join("plugin-volumes"))),
            users,
            events,
            claimed: Mutex::default(),
            changing: NameLocks::default(),
        })
    }

    /// Creates a volume, or returns the existing one of that name.
    pub async fn create(&self, mut wanted: Volume) -> Result<Volume> {
        if wanted.name.is_empty() {
            wanted.labels.insert(ANONYMOUS.into(), String::new());
            wanted.name = ids::new_id();
        }
        let (volume, is_new) = self.ensure(wanted).await?;
        if is_new {
            self.emit("create", &volume.name, []);
        }
        Ok(volume)
    }

    /// The same without an event. Also returns whether the volume is new.
    async fn ensure(&self, wanted: Volume) -> Result<(Volume, bool)> {
        let _changing = self.changing.lock(&wanted.name).await;
        self.driver_for(&wanted.name, &wanted.driver)
            .await?
            .create(wanted)
            .await
    }

    /// The volume of this name.
    pub async fn inspect(&self, name: &str) -> Result<Volume> {
        self.locate(name).await.inspect(name).await
    }

    /// Sets labels of a volume. Those of a plugin's volume are in this node's record.
    pub async fn label(&self, request: LabelVolumeRequest) -> Result<()> {
        let _changing = self.changing.lock(&request.name).await;
        let Some(mut volume) = self.records.get(&request.name) else {
            return self.local.label(request).await;
        };
        volume.labels.extend(request.labels);
        let records = self.records.clone();
        blocking(move || records.put(volume)).await
    }

    /// The name of a volume that this node has of a plugin, if there is one.
    pub fn of_plugin(&self, plugin: &str) -> Option<String> {
        self.records
            .all()
            .into_iter()
            .find(|volume| volume.driver == plugin)
            .map(|volume| volume.name)
    }

    /// Deletes a volume that no container uses. With `force` it is no error if there is none, and a volume whose plugin is
    /// gone is forgotten.
    pub async fn remove(&self, name: &str, force: bool) -> Result<()> {
        // A container that is created meanwhile waits, and creates the volume again.
        let _changing = self.changing.lock(name).await;
        let is_claimed = self.claimed().iter().any(|other| other == name);
        let users = self.users.users(name);
        if is_claimed || !users.is_empty() {
            let text = format!("remove {name}: volume is in use - [{}]", users.join(", "));
            return Err(EngineError::new(ErrorCode::VolumeInUse, text));
        }
        let driver = self.locate(name).await;
        match driver.remove(name).await {
            Err(error) if error.code == ErrorCode::NoSuchVolume && force => return Ok(()),
            Err(error) if error.code == ErrorCode::NoSuchPlugin && force => self.records.delete(name)?,
            other => other?,
        }
        self.events.emit(
            "volume",
            "destroy",
            name,
            [("driver".to_owned(), driver.name().to_owned())],
        );
        Ok(())
    }

    /// Deletes a volume that was made for a container which is being removed.
    pub async fn discard(&self, name: &str) -> Result<()> {
        self.driver_of(name).remove(name).await
    }

    /// The same while the engine starts, which does not wait for plugins.
    pub async fn discard_at_start(&self, name: String) {
        let (driver, is_local) = (self.driver_of(&name), self.records.get(&name).is_none());
        let removal = spawn(async move { driver.remove(&name).await });
        if is_local {
            // The engine may have been killed before it made the volume.
            let _ = removal.await;
        }
    }

    /// Emits an event about a volume that exists.
    pub fn emit(&self, action: &str, name: &str, more: impl IntoIterator<Item = (String, String)>) {
        let driver = ("driver".to_owned(), self.driver_of(name).name().to_owned());
        self.events
            .emit("volume", action, name, more.into_iter().chain([driver]));
    }

    fn claimed(&self) -> MutexGuard<'_, Vec<String>> {
        self.claimed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
