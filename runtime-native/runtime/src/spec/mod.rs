//! The OCI spec of a container with Docker's defaults.

mod capabilities;
mod defaults;
mod input;
mod resources;
mod seccomp_filters;
mod sysctls;
mod user;

use std::collections::BTreeSet;

use oci_spec::OciSpecError;
use oci_spec::runtime::{
    BoxBuilder, Capabilities, LinuxBuilder, LinuxCapabilitiesBuilder, LinuxIdMapping, LinuxIdMappingBuilder,
    LinuxNamespace, LinuxNamespaceBuilder, LinuxNamespaceType, LinuxSeccomp, PosixRlimitBuilder,
    PosixRlimitType, Process, ProcessBuilder, RootBuilder, Spec, SpecBuilder, UserBuilder,
};

pub use defaults::{devices_of, masked_paths, readonly_paths};
pub use input::{
    DeviceInput, MountInput, NamespaceMode, Namespaces, ProcessInput, ResourcesInput, SeccompInput,
    SpecInput, Ulimit, User,
};
pub use resources::usual_devices;
pub use seccomp_filters::SeccompFilters;
pub use sysctls::{OwnNamespaces, check_sysctl};
pub use user::resolve_user;

use crate::RuntimeError;
use crate::seccomp::{DEFAULT_PROFILE, Profile};
use crate::user_namespace::IdRange;

impl SpecInput {
    /// Builds the OCI spec. Fails for invalid capabilities, namespaces and limits.
    pub fn build(&self) -> Result<Spec, RuntimeError> {
        let mut spec = self.build_without_policy()?;
        if let (Some(linux), Some(policy)) = (spec.linux_mut(), self.seccomp_policy()?) {
            linux.set_seccomp(Some(policy));
        }
        Ok(spec)
    }

    /// The same without the seccomp policy, for a bundle that refers to the [compiled one](SeccompFilters).
    pub fn build_without_policy(&self) -> Result<Spec, RuntimeError> {
        let capabilities = capabilities::resolve(self.privileged, &self.cap_add, &self.cap_drop)?;
        sysctls::check(self)?;
        let mut linux = LinuxBuilder::default()
            .namespaces(self.namespaces()?)
            .cgroups_path(&self.cgroup_path)
            .resources(resources::build(&self.resources, &self.devices, self.privileged)?)
            .devices(defaults::device_nodes(&self.devices, self.privileged)?)
            .masked_paths(self.paths(&self.masked_paths, defaults::masked_paths))
            .readonly_paths(self.paths(&self.readonly_paths, defaults::readonly_paths))
            .sysctl(self.sysctls());
        if !self.rootfs_propagation.is_empty() {
            // The spec only knows names without `r`, and applies them recursively.
            let propagation = self
                .rootfs_propagation
                .strip_prefix('r')
                .unwrap_or(&self.rootfs_propagation);
            linux = linux.rootfs_propagation(propagation);
        }
        if let Some(ids) = &self.ids {
            linux = linux
                .uid_mappings(id_mappings(&ids.users)?)
                .gid_mappings(id_mappings(&ids.groups)?);
        }
        let mut spec = SpecBuilder::default()
            // All features used exist in this version, and crun before 1.9 accepts no other.
            .version("1.0.2")
            .process(self.process.build(self, &capabilities)?)
            .root(invalid(
                RootBuilder::default()
                    .path(&self.rootfs)
                    .readonly(self.readonly_rootfs)
                    .build(),
            )?)
            .mounts(defaults::mounts(self)?)
            .annotations(
                self.annotations
                    .clone()
                    .into_iter()
                    .collect::<std::collections::HashMap<_, _>>(),
            )
            .linux(invalid(linux.build())?);
        if self.namespaces.uts != NamespaceMode::Host {
            if let Some(name) = &self.hostname {
                spec = spec.hostname(name);
            }
            if let Some(name) = &self.domainname {
                spec = spec.domainname(name);
            }
        }
        let mut spec = invalid(spec.build())?;
        // The library fills in defaults, which have to be removed.
        if self.hostname.is_none() || self.namespaces.uts == NamespaceMode::Host {
            spec.set_hostname(None);
        }
        spec.set_hooks(None);
        Ok(spec)
    }

    fn namespaces(&self) -> Result<Vec<LinuxNamespace>, RuntimeError> {
        let modes = [
            (LinuxNamespaceType::Mount, &NamespaceMode::New),
            (LinuxNamespaceType::Network, &self.namespaces.network),
            (LinuxNamespaceType::Pid, &self.namespaces.pid),
            (LinuxNamespaceType::Ipc, &self.namespaces.ipc),
            (LinuxNamespaceType::Uts, &self.namespaces.uts),
            (LinuxNamespaceType::User, &self.namespaces.user),
            (LinuxNamespaceType::Cgroup, &self.namespaces.cgroup),
        ];
        let mut list = Vec::new();
        for (kind, mode) in modes {
            let builder = LinuxNamespaceBuilder::default().typ(kind);
            match mode {
                NamespaceMode::Host => {}
                NamespaceMode::New => list.push(invalid(builder.build())?),
                NamespaceMode::Path(path) => list.push(invalid(builder.path(path).build())?),
            }
        }
        Ok(list)
    }

    fn paths(&self, asked: &Option<Vec<String>>, default: fn() -> Vec<String>) -> Vec<String> {
        match asked {
            Some(paths) => paths.clone(),
            None if self.privileged => Vec::new(),
            None => default(),
        }
    }

    fn sysctls(&self) -> std::collections::HashMap<String, String> {
        let mut all = std::collections::HashMap::new();
        if self.namespaces.network != NamespaceMode::Host && !self.privileged {
            // As with Docker, every user of the container may ping, and listen on low ports.
            all.insert("net.ipv4.ping_group_range".to_owned(), "0 2147483647".to_owned());
            all.insert("net.ipv4.ip_unprivileged_port_start".to_owned(), "0".to_owned());
        }
        all.extend(self.sysctls.clone());
        all
    }

    pub(crate) fn seccomp_policy(&self) -> Result<Option<LinuxSeccomp>, RuntimeError> {
        let json = match &self.seccomp {
            SeccompInput::Unconfined => return Ok(None),
            SeccompInput::Default if self.privileged => return Ok(None),
            SeccompInput::Default => DEFAULT_PROFILE,
            SeccompInput::Profile(json) => json,
        };
        let capabilities = capabilities::resolve(self.privileged, &self.cap_add, &self.cap_drop)?;
        Profile::parse(json)?.resolve(&capabilities).map(Some)
    }

    /// The part of the input that the seccomp policy depends on.
    pub(crate) fn confinement(&self) -> Confinement {
        Confinement {
            seccomp: self.seccomp.clone(),
            privileged: self.privileged,
            cap_add: self.cap_add.clone(),
            cap_drop: self.cap_drop.clone(),
        }
    }
}

/// What determines the seccomp policy of a [`SpecInput`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Confinement {
    seccomp: SeccompInput,
    privileged: bool,
    cap_add: Vec<String>,
    cap_drop: Vec<String>,
}

pub(super) fn id_mappings(ranges: &[IdRange]) -> Result<Vec<LinuxIdMapping>, RuntimeError> {
    let one = |range: &IdRange| {
        invalid(
            LinuxIdMappingBuilder::default()
                .container_id(range.inside)
                .host_id(range.outside)
                .size(range.count)
                .build(),
        )
    };
    ranges.iter().map(one).collect()
}

impl ProcessInput {
    /// The OCI process of an exec: its own command, user and environment, and the container's confinement. `privileged`
    /// adds all capabilities.
    pub fn build_exec(&self, container: &SpecInput, privileged: bool) -> Result<Process, RuntimeError> {
        let capabilities = capabilities::resolve(
            container.privileged || privileged,
            &container.cap_add,
            &container.cap_drop,
        )?;
        self.build(container, &capabilities)
    }

    fn build(&self, container: &SpecInput, capabilities: &BTreeSet<String>) -> Result<Process, RuntimeError> {
        if self.args.is_empty() {
            return Err(RuntimeError::Invalid("no command specified".into()));
        }
        let strings = self.args.iter().chain(&self.env);
        if let Some(bad) = strings.chain([&self.cwd]).find(|text| text.contains('\0')) {
            return Err(RuntimeError::Invalid(format!("{bad:?} contains a NUL byte")));
        }
        let cwd = if self.cwd.is_empty() { "/" } else { &self.cwd };
        if !cwd.starts_with('/') {
            return Err(RuntimeError::Invalid(format!(
                "working directory {cwd:?} is not an absolute path"
            )));
        }
        let mut user = UserBuilder::default().uid(self.user.uid).gid(self.user.gid);
        if !self.user.additional_gids.is_empty() {
            user = user.additional_gids(self.user.additional_gids.clone());
        }
        let mut process = ProcessBuilder::default()
            .terminal(self.terminal)
            .args(self.args.clone())
            .env(self.environment())
            .cwd(cwd)
            .user(invalid(user.build())?)
            .rlimits(
                container
                    .ulimits
                    .iter()
                    .map(|limit| {
                        let name = format!("RLIMIT_{}", limit.name.to_uppercase());
                        let kind: PosixRlimitType = serde_json::from_value(name.into()).map_err(|_| {
                            RuntimeError::Invalid(format!("invalid ulimit type: {}", limit.name))
                        })?;
                        invalid(
                            PosixRlimitBuilder::default()
                                .typ(kind)
                                .soft(limit.soft)
                                .hard(limit.hard)
                                .build(),
                        )
                    })
                    .collect::<Result<Vec<_>, _>>()?,
            )
            .no_new_privileges(container.no_new_privileges);
        if let Some(score) = container.oom_score_adj.or_else(unprotected) {
            process = process.oom_score_adj(score);
        }
        if let Some((height, width)) = self.console_size.filter(|_| self.terminal) {
            let size = BoxBuilder::default().height(height).width(width);
            process = process.console_size(invalid(size.build())?);
        }
        let mut process = invalid(process.build())?;
        let set = || -> Result<Capabilities, RuntimeError> {
            capabilities
                .iter()
                .map(|name| {
                    serde_json::from_value(name.clone().into())
                        .map_err(|_| RuntimeError::Invalid(format!("invalid capability: {name:?}")))
                })
                .collect()
        };
        let sets = LinuxCapabilitiesBuilder::default()
            .bounding(set()?)
            .permitted(set()?)
            .effective(set()?)
            .inheritable(Capabilities::new())
            .ambient(Capabilities::new());
        process.set_capabilities(Some(invalid(sets.build())?));
        process.set_apparmor_profile(container.apparmor_profile.clone());
        Ok(process)
    }

    fn environment(&self) -> Vec<String> {
        let has = |name: &str| self.env.iter().any(|entry| entry.split('=').next() == Some(name));
        let mut env = Vec::new();
        if !has("PATH") {
            env.push("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned());
        }
        if self.terminal && !has("TERM") {
            env.push("TERM=xterm".to_owned());
        }
        env.extend(self.env.iter().filter(|entry| entry.contains('=')).cloned());
        env
    }
}

/// The engine may be protected from the out-of-memory killer. Containers do not inherit that.
fn unprotected() -> Option<i32> {
    let own = std::fs::read_to_string("/proc/self/oom_score_adj").ok()?;
    own.trim()
        .parse::<i32>()
        .ok()
        .filter(|score| *score < 0)
        .map(|_| 0)
}

fn invalid<T>(result: Result<T, OciSpecError>) -> Result<T, RuntimeError> {
    result.map_err(|err| RuntimeError::Invalid(err.to_string()))
}
