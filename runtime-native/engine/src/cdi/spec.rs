//! One file of the Container Device Interface, in JSON or YAML.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

const MAX_SIZE: u64 = 4 << 20;
/// Those that run while the container is created or started.
const HOOK_POINTS: [&str; 4] = ["prestart", "createRuntime", "createContainer", "startContainer"];

/// The devices of one kind.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Spec {
    /// `vendor/class`
    pub kind: String,
    pub devices: Vec<Device>,
    /// What a container needs for any of them.
    #[serde(default)]
    pub container_edits: Edits,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Device {
    pub name: String,
    pub container_edits: Edits,
}

/// Changes of a container. Other ones, such as network devices, are errors: the device would not work without them.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub(super) struct Edits {
    pub env: Vec<String>,
    pub device_nodes: Vec<DeviceNode>,
    pub mounts: Vec<Mount>,
    pub hooks: Vec<Hook>,
    pub additional_gids: Vec<u32>,
}

/// Type, numbers, mode and owner are taken from the node's file: a spec's may be older than the last boot.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeviceNode {
    pub path: PathBuf,
    #[serde(default)]
    host_path: PathBuf,
    #[serde(default)]
    pub permissions: String,
}

impl DeviceNode {
    pub fn host_path(&self) -> &Path {
        match self.host_path.as_os_str().is_empty() {
            true => &self.path,
            false => &self.host_path,
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Mount {
    pub host_path: PathBuf,
    pub container_path: PathBuf,
    #[serde(default, rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub options: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Hook {
    pub hook_name: String,
    pub path: PathBuf,
    #[serde(default)]
    pub args: Vec<String>,
    #[serde(default)]
    pub env: Vec<String>,
    pub timeout: Option<u32>,
}

impl Spec {
    /// Reads and checks a file. The error says what is wrong in it.
    pub fn read(path: &Path) -> Result<Self, String> {
        let file = fs::metadata(path).map_err(|e| e.to_string())?;
        if !file.is_file() || file.len() > MAX_SIZE {
            return Err(format!("it is not a file of at most {} MiB", MAX_SIZE >> 20));
        }
        let text = creel_text::read_document(path).map_err(|e| e.to_string())?;
        let mut value = match path.extension().is_some_and(|end| end == "json") {
            true => serde_json::from_str(&text).map_err(|e| e.to_string())?,
            false => super::yaml::parse(&text)?,
        };
        remove_nulls(&mut value);
        let spec: Self = serde_json::from_value(value).map_err(|e| e.to_string())?;
        spec.check()?;
        Ok(spec)
    }

    fn check(&self) -> Result<(), String> {
        let parts: Vec<_> = self.kind.split('/').collect();
        if parts.len() != 2 || !parts.iter().all(|part| is_name(part, "_-.")) {
            return Err(format!("its kind {:?} is not VENDOR/CLASS", self.kind));
        }
        if let Some(device) = self.devices.iter().find(|device| !is_name(&device.name, "_-.:")) {
            return Err(format!("{:?} is not a valid device name", device.name));
        }
        let own = self.devices.iter().map(|device| &device.container_edits);
        own.chain([&self.container_edits]).try_for_each(Edits::check)
    }
}

impl Edits {
    fn check(&self) -> Result<(), String> {
        if let Some(entry) = self.env.iter().find(|entry| entry.find('=').unwrap_or(0) == 0) {
            return Err(format!("the variable {entry:?} is not NAME=VALUE"));
        }
        let is_later = |hook: &&Hook| !HOOK_POINTS.contains(&hook.hook_name.as_str());
        if let Some(hook) = self.hooks.iter().find(is_later) {
            let known = HOOK_POINTS.join(", ");
            return Err(format!(
                "it has a hook {}, but only these are run: {known}",
                hook.hook_name
            ));
        }
        let mut paths = (self.device_nodes.iter().map(|node| &node.path))
            .chain(self.mounts.iter().map(|mount| &mount.container_path))
            .chain(self.hooks.iter().map(|hook| &hook.path));
        match paths.find(|path| !path.is_absolute()) {
            Some(path) => Err(format!(
                "the path {:?} is not absolute",
                path.display().to_string()
            )),
            None => Ok(()),
        }
    }
}

fn is_name(text: &str, signs: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

/// Go's programs write empty lists as null.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
