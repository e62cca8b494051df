//! A container's definition, saved in `container.json`, and the state that others watch.

use serde::{Deserialize, Serialize};

use crate::plugin::PluginDirs;
use crate::proto::{ContainerSpec, Healthcheck, Mount};

/// The definition of a container. Until another task reuses it, only its name, limits and restart policy change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Definition {
    pub format: u32,
    pub id: String,
    pub name: String,
    pub created_nanos: i64,
    pub spec: ContainerSpec,
    pub image_id: String,
    pub merged: MergedConfig,
    /// Every mount with its source on the host resolved.
    pub mounts: Vec<Mount>,
    /// Anonymous volumes that were created for this container.
    pub anonymous_volumes: Vec<String>,
    pub log_path: String,
    /// Set when another task reuses the container, since each task has a log of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_id: Option<String>,
    pub storage_driver: String,
    /// Whether it executes a step of a build. Such a container is in no list, and ends with the engine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub build: bool,
    /// The directories of the plugin that it runs. Such a container is in no list, and has no image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugin: Option<PluginDirs>,
}

impl Definition {
    /// Identifies the log of its current task.
    pub fn log_id(&self) -> &str {
        self.log_id.as_ref().unwrap_or(&self.id)
    }

    /// Whether users do not see the container.
    pub fn is_hidden(&self) -> bool {
        self.build || self.plugin.is_some()
    }

    /// Whether the container runs or mounts the image with this id.
    pub fn uses_image(&self, id: &str) -> bool {
        let is_mounted = |mount: &Mount| mount.r#type == "image" && mount.source == id;
        self.image_id == id || self.mounts.iter().any(is_mounted)
    }

    /// Whether the request mounts something at this path.
    pub fn has_mount(&self, target: &str) -> bool {
        self.mounts.iter().any(|mount| mount.target == target)
    }
}

/// The spec with the image's defaults filled in.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MergedConfig {
    pub entrypoint: Vec<String>,
    pub cmd: Vec<String>,
    pub env: Vec<String>,
    pub working_dir: String,
    pub user: String,
    pub labels: std::collections::BTreeMap<String, String>,
    pub stop_signal: i32,
    pub healthcheck: Option<Healthcheck>,
    pub hostname: String,
    pub exposed_ports: Vec<String>,
    /// Runs health checks that are given as one line.
    #[serde(default)]
    pub shell: Vec<String>,
}

impl MergedConfig {
    /// The executable with its arguments.
    pub fn argv(&self) -> Vec<String> {
        self.entrypoint.iter().chain(&self.cmd).cloned().collect()
    }
}

impl Definition {
    /// The format that this engine writes.
    pub const FORMAT: u32 = 1;

    /// A stand-in for a container whose definition is unreadable: enough to list and remove it.
    pub fn placeholder(id: &str, storage_driver: &str) -> Self {
        Self {
            format: Self::FORMAT,
            id: id.into(),
            name: id.into(),
            storage_driver: storage_driver.into(),
            ..Self::default()
        }
    }
}

/// What callers that wait for a container watch.
#[derive(Debug, Clone, Default)]
pub struct WatchedState {
    /// Number of exits that the engine has seen.
    pub exits: u64,
    pub has_process: bool,
    pub restarting: bool,
    pub exit_code: i32,
    pub error: String,
    pub removed: bool,
}
