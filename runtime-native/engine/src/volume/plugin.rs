//! Volume plugins.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;

use super::driver::VolumeDriver;
use super::records::Records;
use crate::blocking::blocking;
use crate::clock::{now_nanos, parse_rfc3339};
use crate::error::{EngineError, ErrorCode, Result, storage_error};
use crate::ids;
use crate::plugin::{Answer, CallError, Client, PluginAccess, Timeouts, kind};
use crate::proto::Volume;

const MOUNT: &str = "VolumeDriver.Mount";

/// The driver of one plugin's volumes.
pub(super) struct PluginDriver {
    pub(super) name: String,
    pub(super) plugins: PluginAccess,
    pub(super) records: Arc<Records>,
    /// For reading.
    pub(super) timeouts: Timeouts,
}

impl PluginDriver {
    async fn client(&self) -> Result<Arc<Client>> {
        let found = self
            .plugins
            .directory
            .get(&self.name, kind::VOLUME, self.timeouts)
            .await;
        found.map_err(|error| error.context(format_args!("error looking up volume plugin {}", self.name)))
    }

    /// A plugin that does not say is of local scope.
    async fn scope(&self, client: &Client) -> String {
        let answer = client
            .call("VolumeDriver.Capabilities", json!({}), Timeouts::QUICK)
            .await
            .unwrap_or_default();
        let is_global = answer
            .field("Capabilities")
            .text("Scope")
            .eq_ignore_ascii_case("global");
        if is_global { "global" } else { "local" }.to_owned()
    }

    /// What the plugin says of a volume, and what this node has recorded.
    fn describe(&self, client: &Client, name: String, found: &Answer, scope: String) -> Volume {
        let recorded = self
            .records
            .get(&name)
            .filter(|volume| volume.driver == self.name)
            .unwrap_or_default();
        let status = found.field("Status").0;
        Volume {
            name,
            driver: self.name.clone(),
            mountpoint: client
                .host_path(found.text("Mountpoint").as_ref())
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
            created_nanos: match recorded.created_nanos {
                0 => parse_rfc3339(&found.text("CreatedAt")).unwrap_or(0),
                nanos => nanos,
            },
            size: -1,
            scope: Some(scope),
            status: status.is_object().then(|| status.to_string()),
            ..recorded
        }
    }
}

#[tonic::async_trait]
impl VolumeDriver for PluginDriver {
    fn name(&self) -> &str {
        &self.name
    }

    async fn create(&self, wanted: Volume) -> Result<(Volume, bool)> {
        let client = self.client().await?;
        // Another node may have created it.
        let is_new = match self.inspect(&wanted.name).await {
            Err(error) if error.code == ErrorCode::NoSuchVolume => true,
            found => found.map(|_| false)?,
        };
        if is_new {
            let body = json!({ "Name": wanted.name, "Opts": wanted.options });
            client.call("VolumeDriver.Create", body, Timeouts::LONG).await?;
        }
        let name = wanted.name.clone();
        if is_new || self.records.get(&name).is_none() {
            let scope = Some(self.scope(&client).await);
            let volume = Volume {
                driver: self.name.clone(),
                created_nanos: now_nanos(),
                size: -1,
                scope,
                ..wanted
            };
            let records = self.records.clone();
            blocking(move || records.put(volume)).await?;
        }
        Ok((self.inspect(&name).await?, is_new))
    }

    async fn inspect(&self, name: &str) -> Result<Volume> {
        let client = self.client().await?;
        let missing = |why: String| {
            EngineError::new(
                ErrorCode::NoSuchVolume,
                format!("get {name}: no such volume{why}"),
            )
        };
        let found = match client
            .try_call(
                "VolumeDriver.Get",
                json!({ "Name": name }),
                client.adjusted(self.timeouts),
            )
            .await
        {
            Ok(answer) => answer.field("Volume"),
            // Plugins have no other way to say that a volume does not exist.
            Err((CallError::Refused, error)) => return Err(missing(format!(" ({error})"))),
            Err((_, error)) => return Err(error),
        };
        match found.0.is_object() {
            true => Ok(self.describe(&client, name.to_owned(), &found, self.scope(&client).await)),
            false => Err(missing(String::new())),
        }
    }

    async fn list(&self, _sizes: bool) -> Result<Vec<Volume>> {
        let client = self.client().await?;
        let listed = client
            .call("VolumeDriver.List", json!({}), self.timeouts)
            .await?
            .list("Volumes");
        let scope = self.scope(&client).await;
        let all = listed
            .iter()
            .map(|found| self.describe(&client, found.text("Name"), found, scope.clone()));
        Ok(all.filter(|volume| !volume.name.is_empty()).collect())
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let client = self.client().await?;
        self.plugins.leases.settle(|lease| lease.subject == name).await;
        if let Err(error) = client
            .call("VolumeDriver.Remove", json!({ "Name": name }), Timeouts::LONG)
            .await
        {
            // Another node may have removed it.
            let is_listed = |all: Vec<Volume>| all.iter().any(|volume| volume.name == name);
            if self.list(false).await.map_or(true, is_listed) {
                return Err(error);
            }
        }
        self.records.delete(name)
    }

    async fn mount(&self, name: &str, user: &str) -> Result<()> {
        if self.path(name, user).is_ok() {
            return Ok(());
        }
        let client = self.client().await?;
        let body = json!({ "Name": name, "ID": ids::new_id() });
        let mut held = self.plugins.leases.hold(user, name);
        let answer = held
            .acquire(
                &client,
                (MOUNT, body.clone()),
                ("VolumeDriver.Unmount", body),
                Timeouts::LONG,
            )
            .await;
        let mountpoint = answer
            .map_err(|error| error.context(format_args!("error while mounting volume {name}")))?
            .text("Mountpoint");
        // The plugin may serve the file system itself.
        let plugin = client.clone();
        let checked = blocking(move || checked_path(&plugin, &mountpoint));
        let silent = |_| {
            client.error(
                MOUNT,
                format_args!("the file system of the volume {name} is not responding"),
            )
        };
        held.keep(
            tokio::time::timeout(client.adjusted(Timeouts::DEFAULT).total, checked)
                .await
                .map_err(silent)??,
        )
    }

    async fn unmount(&self, user: &str) -> Result<()> {
        self.plugins.leases.release(|lease| lease.owner == user);
        self.plugins.leases.settle(|lease| lease.owner == user).await;
        Ok(())
    }

    fn path(&self, name: &str, user: &str) -> Result<PathBuf> {
        let lease = self
            .plugins
            .leases
            .find(|lease| lease.owner == user && lease.subject == name);
        lease
            .map(|lease| lease.path)
            .ok_or_else(|| EngineError::conflict(format!("the volume {name} is not mounted")))
    }

    fn fill(&self, name: &str, user: &str, source: &Path, directory: Option<&Path>) -> Result<()> {
        let path = self.path(name, user)?;
        creel_storage::volumes::fill(directory.unwrap_or(&path), &path, source).map_err(storage_error)
    }
}

/// The host's path of a mount point. That of a managed plugin must not lead out of what it shares, also not by links. Blocks.
fn checked_path(plugin: &Client, mountpoint: &str) -> Result<PathBuf> {
    let invalid = |why: &dyn std::fmt::Display| {
        plugin.error(MOUNT, format_args!("invalid mount point {mountpoint:?}: {why}"))
    };
    let outside = || match plugin.dirs {
        Some(_) => invalid(&"it is outside of the plugin's propagated mount"),
        None => invalid(&"it is not an absolute path"),
    };
    let path = plugin.host_path(mountpoint.as_ref()).ok_or_else(outside)?;
    let path = path.canonicalize().map_err(|e| invalid(&e))?;
    match &plugin.dirs {
        Some(dirs)
            if !dirs
                .shared()
                .canonicalize()
                .is_ok_and(|shared| path.starts_with(shared)) =>
        {
            Err(outside())
        }
        _ => Ok(path),
    }
}
