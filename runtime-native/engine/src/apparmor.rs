//! AppArmor profiles of containers.

use std::fs;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::blocking::blocking;
use crate::error::{EngineError, Result};
use crate::proto::ContainerSpec;

const DEFAULT: &str = "creel-default";
/// Stands for the default profile, too.
const DOCKER_DEFAULT: &str = "docker-default";
const UNCONFINED: &str = "unconfined";
const PROFILE: &str = include_str!("apparmor.profile");
/// Without this ABI, mainline kernels ignore network rules. AppArmor 2 has no such file.
const ABI: &str = "/etc/apparmor.d/abi/3.0";
const PARSER: &str = "/sbin/apparmor_parser";
const ENABLED: &str = "/sys/module/apparmor/parameters/enabled";
/// Lists the loaded profiles: `NAME (MODE)`.
const LOADED_PROFILES: &str = "/sys/kernel/security/apparmor/profiles";
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// What this host has of AppArmor.
pub enum AppArmor {
    /// The kernel does not use it, or the host lacks its programs.
    Absent,
    /// The default profile cannot be loaded, for this reason.
    Failed(String),
    Ready,
}

impl AppArmor {
    /// Loads the default profile, or replaces that of an earlier release.
    pub async fn open() -> Self {
        let enabled = fs::read(ENABLED).is_ok_and(|text| text.starts_with(b"Y"));
        if !enabled || !Path::new(LOADED_PROFILES).exists() || !Path::new(PARSER).exists() {
            return Self::Absent;
        }
        match load().await {
            Ok(()) => Self::Ready,
            Err(error) => Self::Failed(error.text),
        }
    }

    /// Whether new containers get the default profile.
    pub fn has_default(&self) -> bool {
        matches!(self, Self::Ready)
    }

    /// For `docker info`.
    pub fn warning(&self) -> Option<String> {
        match self {
            Self::Failed(reason) => Some(format!(
                "WARNING: new containers get no AppArmor profile: {reason}"
            )),
            _ => None,
        }
    }

    /// The warning for a new container that names a profile in vain.
    pub fn ignored(&self, spec: &ContainerSpec) -> Option<String> {
        let name = profile_of(spec).filter(|_| matches!(self, Self::Absent))?;
        Some(format!(
            "This host does not use AppArmor. The profile {name} is ignored."
        ))
    }

    /// Records the profile in the spec of a new container. A container without one, as those of earlier releases are,
    /// stays unconfined.
    pub fn choose(&self, spec: &mut ContainerSpec) {
        let Some(security) = self.has_default().then(|| spec.security.get_or_insert_default()) else {
            return;
        };
        match security.apparmor.as_str() {
            "" if security.privileged => UNCONFINED,
            "" | DOCKER_DEFAULT => DEFAULT,
            _ => return,
        }
        .clone_into(&mut security.apparmor);
    }

    /// The profile with which a container starts.
    pub async fn for_start(&self, spec: &ContainerSpec) -> Result<Option<String>> {
        let Some(name) = profile_of(spec).filter(|_| !matches!(self, Self::Absent)) else {
            return Ok(None);
        };
        // `aa-teardown` and `aa-remove-unknown` unload it.
        if name == DEFAULT && !is_default_loaded() {
            load().await?;
        }
        Ok(Some(name.to_owned()))
    }
}

fn profile_of(spec: &ContainerSpec) -> Option<&str> {
    let name = spec.security.as_ref()?.apparmor.as_str();
    (!matches!(name, "" | UNCONFINED)).then_some(name)
}

fn is_default_loaded() -> bool {
    let loaded = fs::read_to_string(LOADED_PROFILES).unwrap_or_default();
    loaded
        .lines()
        .any(|line| line.split(" (").next() == Some(DEFAULT))
}

async fn load() -> Result<()> {
    let loading = blocking(|| {
        parse(&[]).map_err(|e| EngineError::io(format_args!("load the AppArmor profile {DEFAULT}"), e))
    });
    let late = |_| {
        EngineError::internal(format!(
            "{PARSER} did not end within {} s",
            LOAD_TIMEOUT.as_secs()
        ))
    };
    tokio::time::timeout(LOAD_TIMEOUT, loading).await.map_err(late)?
}

/// Gives the default profile to AppArmor's parser, which compiles and loads it.
fn parse(options: &[&str]) -> io::Result<()> {
    let mut parser = Command::new(PARSER)
        .args(["--replace", "--skip-cache"])
        .args(options)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = parser.stdin.take() {
        let profile = match Path::new(ABI).exists() {
            true => format!("abi \"{ABI}\",\n{PROFILE}"),
            false => PROFILE.to_owned(),
        };
        // If it has ended already, its message says why.
        let _ = io::Write::write_all(&mut input, profile.as_bytes());
    }
    let ended = parser.wait_with_output()?;
    match ended.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&ended.stderr).trim().to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::Security;

    #[test]
    fn the_default_profile_compiles() {
        parse(&["--skip-kernel-load"]).expect("needs apparmor_parser: apt-get install apparmor");
    }

    #[test]
    fn new_containers_get_the_default_unless_they_are_privileged_or_name_another() {
        let chosen = |host: AppArmor, apparmor: &str, privileged| {
            let security = Security {
                apparmor: apparmor.into(),
                privileged,
                ..Security::default()
            };
            let mut spec = ContainerSpec {
                security: Some(security),
                ..ContainerSpec::default()
            };
            host.choose(&mut spec);
            profile_of(&spec).map(str::to_owned)
        };
        assert_eq!(chosen(AppArmor::Ready, "", false).as_deref(), Some(DEFAULT));
        assert_eq!(
            chosen(AppArmor::Ready, DOCKER_DEFAULT, true).as_deref(),
            Some(DEFAULT)
        );
        assert_eq!(chosen(AppArmor::Ready, "own", true).as_deref(), Some("own"));
        assert_eq!(chosen(AppArmor::Ready, "", true), None);
        assert_eq!(chosen(AppArmor::Ready, UNCONFINED, false), None);
        assert_eq!(chosen(AppArmor::Absent, "", false), None);
    }
}
