//! Starts containers.

use std::path::PathBuf;
use std::sync::Arc;

use creel_failure::OrWarn;
use creel_net::DnsConfig;
use creel_runtime::spec::NamespaceMode;
use creel_shim::client::{Shim, ShimError};
use creel_shim::protocol::{CreateRequest, FailureKind, PROTOCOL, Stop};

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::container::Container;
use crate::container::Containers;
use crate::container::lifecycle::restart::wants_restart;
use crate::container::lifecycle::stop::grace_seconds;
use crate::container::mounts::etc_files::{self, EtcFiles, Resolver};
use crate::container::record::{Definition, State, Status};
use crate::container::rootfs::setup::RootfsAndNetwork;
use crate::container::spec::bundle::RuntimePaths;
use crate::container::spec::namespaces::RemappedUsers;
use crate::container::spec::runtime_spec::{self, RunEnvironment};
use crate::error::{EngineError, ErrorCode, Result};
use crate::init;
use crate::logs::options;
use crate::network::{AttachRequest, DEFAULT_BRIDGE};

/// How a container is started.
#[derive(Clone, Copy, Default)]
pub(crate) struct StartOptions {
    /// It is a restart by the engine.
    pub again: bool,
    /// The record of the start is synced to disk before the command runs, so that not even a power cut hides the run.
    pub sync: bool,
}

impl Containers {
    /// The container's paths outside the data root.
    pub fn runtime_paths(&self, container: &Container) -> RuntimePaths {
        self.paths_of_run(container, &container.state().run)
    }

    pub(super) fn paths_of_run(&self, container: &Container, run: &str) -> RuntimePaths {
        let root = self.config.exec_root.join("containers").join(&container.id);
        let own_parent = &container.definition().spec.cgroup_parent;
        let parent = match own_parent.as_str() {
            "" => self.config.cgroup_parent.clone(),
            own if own.starts_with('/') => own.to_owned(),
            own => format!("{}/{own}", self.config.cgroup_parent),
        };
        RuntimePaths {
            state_dir: root.join(format!("shim-{run}")),
            secrets_dir: root.join("files"),
            subpaths_dir: self.config.exec_root.join("subpaths").join(&container.id),
            shm_dir: root.join("shm"),
            rootfs: root.join("rootfs"),
            cgroup: format!("{}/{}-{run}", parent.trim_end_matches('/'), container.id),
        }
    }

    /// Starts a container. If it runs already, the error is `not_modified`.
    pub(crate) async fn start(self: &Arc<Self>, reference: &str, options: StartOptions) -> Result<()> {
        let container = self.index.find(reference)?;
        let _operation = container.operation.lock().await;
        require_stopped(&container)?;
        self.start_locked(&container, options).await
    }

    /// Starts a container whose status allows it. The caller holds the operation lock.
    pub(crate) async fn start_if_stopped(self: &Arc<Self>, container: &Arc<Container>) -> Result<()> {
        require_stopped(container)?;
        self.start_locked(container, StartOptions::default()).await
    }

    /// Starts a container by its restart policy. The caller holds the operation lock.
    pub(super) async fn start_again(self: &Arc<Self>, container: &Arc<Container>) -> Result<()> {
        let options = StartOptions {
            again: true,
            sync: false,
        };
        self.start_locked(container, options).await
    }

    async fn start_locked(self: &Arc<Self>, container: &Arc<Container>, options: StartOptions) -> Result<()> {
        let under_way = self.starts.begin();
        let brought_up = self.start_process(container, options).await;
        drop(under_way);
        let Err(error) = brought_up else {
            return Ok(());
        };
        self.tear_down(container).await;
        let exit_code = match error.code {
            ErrorCode::CommandNotFound if error.text.contains("permission denied") => 126,
            ErrorCode::CommandNotFound => 127,
            _ => 128,
        };
        let was_restarting = container.status() == Status::Restarting;
        let definition = container.definition();
        let policy = definition.spec.restart.clone().unwrap_or_default();
        // A restart that fails because of the shim, the runtime or a plugin is tried again, since the cause may be temporary.
        let may_pass = matches!(
            error.code,
            ErrorCode::ContainerFailed | ErrorCode::PluginFailed | ErrorCode::NoSuchPlugin
        );
        let passing =
            was_restarting && (may_pass || definition.plugin.is_some()) && !self.shutdown.has_begun();
        let mut retry = false;
        self.record_stopped(container, |state| {
            retry = passing && wants_restart(&policy, state, exit_code);
            state.exit_code = exit_code;
            state.error.clone_from(&error.text);
            state.finished_nanos = now_nanos();
            if retry {
                state.restart_count += 1;
            } else if state.started_nanos != 0 || was_restarting {
                state.status = Status::Exited;
            }
        })
        .or_warn("save a container's state");
        if retry {
            self.restart_after(container.clone(), container.next_restart_delay(0));
            return Err(error);
        }
        container.notify_exit();
        if definition.spec.auto_remove {
            self.remove_later(container.clone());
        }
        Err(error)
    }

    async fn start_process(
        self: &Arc<Self>,
        container: &Arc<Container>,
        options: StartOptions,
    ) -> Result<()> {
        let again = options.again;
        // A container that ran already is started again without its log driver's receiver: the log waits for that.
        let receiver = match again {
            true => None,
            false => self.connect_log(container).await?,
        };
        // The lease guard, and clients that wait for output, are in place before the command runs.
        let begin = !container.is_awaited() && !container.is_leased().await;
        let (shim, pid) = self.create_process(container, begin, options.sync).await?;
        let shim = Arc::new(shim);
        container.set_shim(Some(shim.clone()));
        self.guard_lease(container, &*container.lease.lock().await).await;
        if !begin {
            self.join_pending(container, &shim).await;
            shim.start_or_delete().await.map_err(create_error)?;
        }
        container.update(|state| {
            state.set_running(pid, now_nanos());
            if !again {
                state.restart_count = 0;
            }
        })?;
        self.update_linking(container);
        self.forward_log(container, receiver).await;
        // Clients that attached before the container was marked as running.
        self.join_pending(container, &shim).await;
        if !again {
            container.reset_restart_delay();
        }
        container.sync_for_restart().await;
        self.emit_attachments(container, true);
        self.emit_container(container, "start", []);
        self.start_health(container);
        self.watch_exit(container.clone(), shim);
        Ok(())
    }

    /// Records the start and creates the container's process, which waits; with `begin` the command runs at once. If this
    /// fails, the caller tears down.
    async fn create_process(
        self: &Arc<Self>,
        container: &Arc<Container>,
        begin: bool,
        sync: bool,
    ) -> Result<(Shim, i32)> {
        self.check_links(container)?;
        let definition = container.definition();
        let users = match self.remap {
            Some(_) => {
                let (containers, of) = (self.clone(), definition.clone());
                blocking(move || containers.create_user_namespace(&of)).await?
            }
            None => None,
        };
        let setup = self.set_up_rootfs_and_network(container, users.as_ref()).await?;
        self.record_start(container, &setup.network.attachment, users.as_ref())?;
        if sync {
            container.sync().await?;
        }
        self.create_shim(container, &setup, users.as_ref(), begin).await
    }

    async fn create_shim(
        self: &Arc<Self>,
        container: &Container,
        setup: &RootfsAndNetwork,
        users: Option<&RemappedUsers>,
        begin: bool,
    ) -> Result<(Shim, i32)> {
        let definition = container.definition();
        let apparmor_profile = self.apparmor.for_start(&definition.spec).await?;
        let lease = container.lease_for_start().await?;
        let paths = self.runtime_paths(container);
        let etc = match &setup.network.of {
            Some(other) => other.dir.clone(),
            None => container.dir.clone(),
        };
        self.write_etc(container, &container.state(), setup.network.of.is_some())?;
        let shared = self.shared_namespaces(container)?;
        let subpaths = self.pin_sources(container)?;
        let run = RunEnvironment {
            dir: &container.dir,
            rootfs: &setup.rootfs,
            secrets_dir: &paths.secrets_dir,
            subpaths: &subpaths,
            network: setup.network.mode.clone(),
            pid: shared.pid,
            ipc: shared.ipc,
            users: users.map_or(NamespaceMode::Host, RemappedUsers::mode),
            ids: users.map(|users| users.ids.clone()),
            cgroup: &paths.cgroup,
            etc: &etc,
            shm: shared.shm,
            init: self.init_of(&definition),
            link_env: &self.link_env(container),
        };
        let mut input = runtime_spec::build(&definition, &run, &self.volumes)?;
        input.apparmor_profile = apparmor_profile;
        let runtime = self.config.runtimes.program(&definition.spec.runtime)?;
        let bundle = self.write_bundle(container, &paths, input, runtime.is_none())?;
        let request = CreateRequest {
            protocol: PROTOCOL,
            bundle,
            terminal: definition.spec.tty,
            open_stdin: definition.spec.open_stdin,
            stdin_once: definition.spec.stdin_once,
            log: self
                .disk_limits
                .limit_log(definition.spec.log.as_ref(), options::read(&definition)?),
            start: begin,
            lease,
            stop: Stop {
                signal: definition.merged.stop_signal,
                grace_seconds: grace_seconds(&definition).try_into().ok(),
            },
            runtime: runtime.map(Into::into),
        };
        self.zygote.create(&request).await.map_err(create_error)
    }

    /// The networks, ports and DNS servers that a container asks for.
    pub fn attach_request(&self, container: &Container) -> Result<AttachRequest> {
        let definition = container.definition();
        let mut ports = definition.spec.ports.clone();
        if definition.spec.publish_all {
            for exposed in &definition.merged.exposed_ports {
                let (port, protocol) = exposed.split_once('/').unwrap_or((exposed, "tcp"));
                let Ok(container_port) = port.parse() else {
                    continue;
                };
                let known = |p: &crate::proto::PortBinding| {
                    p.container_port == container_port
                        && crate::network::protocol_name(&p.protocol) == protocol
                };
                if !ports.iter().any(known) {
                    let protocol = protocol.to_owned();
                    ports.push(crate::proto::PortBinding {
                        container_port,
                        protocol,
                        ipv6: definition.spec.publish_all_ipv6,
                        ..Default::default()
                    });
                }
            }
        }
        let dns = definition.spec.dns.clone().unwrap_or_default();
        let server = |s: &String| {
            s.parse()
                .map_err(|_| EngineError::invalid(format!("IP address is not correctly formatted: {s}")))
        };
        let dns = DnsConfig {
            always: dns.servers.is_empty() && etc_files::host_servers_are_local(),
            servers: dns.servers.iter().map(server).collect::<Result<_>>()?,
            options: dns.options,
        };
        Ok(AttachRequest {
            container_id: container.id.clone(),
            container_name: definition.name.clone(),
            networks: container.state().networks,
            ports,
            hostname: definition.merged.hostname.clone(),
            dns,
            namespace: None,
        })
    }

    /// The init program, if the container has one. A PID namespace that is shared has a first process already.
    fn init_of(&self, definition: &Definition) -> Option<PathBuf> {
        let wanted = definition.spec.init.unwrap_or(self.config.init);
        let own_processes = matches!(definition.spec.pid_mode.as_str(), "" | "private");
        (wanted && own_processes).then(|| init::path(&self.config.data_root))
    }

    /// Writes /etc/hosts, /etc/hostname and /etc/resolv.conf for the endpoints in `state`.
    pub(crate) fn write_etc(&self, container: &Container, state: &State, shared: bool) -> Result<()> {
        let definition = container.definition();
        let host_network = definition.spec.network_mode == "host"
            || state
                .networks
                .iter()
                .any(|n| self.networks.find(&n.network).is_ok_and(|e| e.is_host()));
        let named = state
            .endpoints
            .iter()
            .any(|e| self.networks.find(&e.network_id).is_ok_and(|n| n.has_names()));
        let gateway = state
            .endpoints
            .iter()
            .chain(&state.gateway_endpoint)
            .find(|e| self.networks.find(&e.network_id).is_ok_and(|n| n.is_bridge()))
            .map(|e| e.gateway.clone())
            .or_else(|| {
                self.networks
                    .find(DEFAULT_BRIDGE)
                    .ok()
                    .map(|n| n.record.gateway.clone())
            });
        let files = EtcFiles {
            hostname: &definition.merged.hostname,
            domainname: &definition.spec.domainname,
            endpoints: &self
                .networks
                .hostname_endpoints(&state.endpoints, &state.networks),
            extra_hosts: &definition.spec.extra_hosts,
            links: &self.link_hosts(container),
            host_gateway: gateway.as_deref().unwrap_or("127.0.0.1"),
            dns: definition.spec.dns.as_ref(),
            resolver: match (host_network || shared, named) {
                (true, _) => Resolver::HostFile,
                (_, true) => Resolver::Embedded,
                _ => Resolver::Host,
            },
            host_network,
        };
        files.write(&container.dir)
    }
}

fn require_stopped(container: &Container) -> Result<()> {
    match container.status() {
        Status::Running => {
            let text = format!("container {} is already running", container.id);
            Err(EngineError::new(ErrorCode::NotModified, text))
        }
        Status::Paused => Err(EngineError::conflict(
            "cannot start a paused container, try unpause instead",
        )),
        Status::Removing | Status::Dead => Err(EngineError::conflict(
            "container is marked for removal and cannot be started",
        )),
        Status::Created | Status::Exited | Status::Restarting => Ok(()),
    }
}

/// Converts a failed creation or start into Docker's message.
fn create_error(error: ShimError) -> EngineError {
    let text = format!("failed to create task for container: {error}");
    let code = match &error {
        ShimError::Failed(failure) => match failure.kind {
            FailureKind::Command => ErrorCode::CommandNotFound,
            FailureKind::Invalid => ErrorCode::InvalidParameter,
            _ => ErrorCode::ContainerFailed,
        },
        _ => ErrorCode::ContainerFailed,
    };
    EngineError::new(code, text)
}
