//! Describes containers for the gRPC API.

use std::collections::HashMap;

use creel_runtime::spec::{masked_paths, readonly_paths};

use crate::container::Container;
use crate::container::Containers;
use crate::container::record::Status;
use crate::error::Result;
use crate::network::visible;
use crate::proto;

/// The spec with the default masked and read-only paths filled in.
fn with_paths(mut spec: proto::ContainerSpec) -> proto::ContainerSpec {
    let security = spec.security.get_or_insert_default();
    let fill = |paths: &mut Vec<String>, none: bool, usual: fn() -> Vec<String>| {
        if paths.is_empty() && !none {
            *paths = usual();
        }
    };
    if !security.privileged {
        fill(&mut security.masked_paths, security.no_masked_paths, masked_paths);
        fill(
            &mut security.readonly_paths,
            security.no_readonly_paths,
            readonly_paths,
        );
    }
    spec
}

impl Containers {
    /// Everything about a container, including its paths.
    pub fn inspect(&self, reference: &str) -> Result<proto::Container> {
        let container = &self.index.find(reference)?;
        let sandbox = container.state().sandbox;
        let path = Some(self.networks.sandbox_path(&sandbox)).filter(|_| !sandbox.is_empty());
        let image = self
            .images
            .config_of(&container.definition().image_id)
            .unwrap_or_default();
        Ok(proto::Container {
            graph_driver_data: self
                .storage
                .graph_driver_data(&container.id)
                .into_iter()
                .collect(),
            sandbox_path: path.unwrap_or_default().to_string_lossy().into_owned(),
            link_names: self.link_names().remove(&container.id).unwrap_or_default(),
            image_stop_signal: image.stop_signal,
            image_healthcheck: image.healthcheck,
            ..self.describe(container)
        })
    }

    /// What a list shows of a container.
    pub fn describe(&self, container: &Container) -> proto::Container {
        let definition = container.definition();
        let state = container.state();
        let merged = &definition.merged;
        let argv = merged.argv();
        let health = container
            .health
            .lock()
            .expect("no panic while locked")
            .state
            .clone();
        let mounts = definition
            .mounts
            .iter()
            .map(|mount| self.volumes.describe_mount(mount, &container.id))
            .collect();
        let named = self.images.find(&definition.spec.image);
        let own_name = named.is_ok_and(|image| image.id.to_string() == definition.image_id);
        let file = |name: &str| container.dir.file(name).to_string_lossy().into_owned();
        let shim_dir = (state.status.has_process()).then(|| self.runtime_paths(container).state_dir);
        proto::Container {
            id: definition.id.clone(),
            name: definition.name.clone(),
            created_nanos: definition.created_nanos,
            spec: Some(with_paths(definition.spec.clone())),
            image_id: definition.image_id.clone(),
            path: argv.first().cloned().unwrap_or_default(),
            args: argv.into_iter().skip(1).collect(),
            state: Some(proto::ContainerState {
                status: state.status.name().into(),
                pid: state.pid,
                exit_code: state.exit_code,
                error: state.error.clone(),
                oom_killed: state.oom_killed,
                oom_killed_nanos: state.oom_killed_nanos,
                interrupted: state.interrupted,
                started_nanos: state.started_nanos,
                finished_nanos: state.finished_nanos,
                // As in Docker, a container that is not running is not healthy.
                health: match state.status {
                    Status::Running => health.status,
                    _ if health.status.is_empty() => String::new(),
                    _ => "unhealthy".into(),
                },
                health_failing_streak: health.failing_streak,
                health_log: health.log.into(),
                shim_dir: shim_dir.map(|dir| dir.to_string_lossy().into_owned()),
            }),
            endpoints: state.endpoints.iter().map(visible).collect(),
            ports: state.ports.clone(),
            log_path: crate::logs::options::visible_path(&definition),
            restart_count: state.restart_count,
            storage_driver: definition.storage_driver.clone(),
            hostname_path: file("hostname"),
            hosts_path: file("hosts"),
            resolv_conf_path: file("resolv.conf"),
            mounts,
            merged_env: merged.env.clone(),
            merged_working_dir: merged.working_dir.clone(),
            merged_user: merged.user.clone(),
            merged_labels: merged.labels.clone(),
            hostname: merged.hostname.clone(),
            merged_entrypoint: merged.entrypoint.clone(),
            merged_cmd: merged.cmd.clone(),
            networks: state.networks.iter().map(|n| self.with_name(n)).collect(),
            exec_ids: self.execs.of_container(&definition.id),
            image: match own_name {
                true => definition.spec.image.clone(),
                false => definition.image_id.clone(),
            },
            merged_exposed_ports: merged.exposed_ports.clone(),
            merged_stop_signal: Some(merged.stop_signal),
            merged_healthcheck: merged.healthcheck.clone(),
            links: (state.links.iter())
                .map(|link| {
                    let target = self.index.linked(link);
                    let name = target.map_or(link.name.clone(), |target| target.name());
                    format!("{name}:{}", link.alias)
                })
                .collect(),
            ..proto::Container::default()
        }
    }

    /// The attachment with its network's name and id, whether it was requested by name or id.
    fn with_name(&self, attachment: &proto::NetworkAttachment) -> proto::NetworkAttachment {
        let mut named = attachment.clone();
        if let Ok(entry) = self.networks.find(&named.network) {
            named.network.clone_from(&entry.record.name);
            named.network_id.clone_from(&entry.record.id);
        }
        named
    }

    /// The containers that match a request, newest first.
    pub fn list(&self, request: &proto::ListContainersRequest) -> Vec<proto::Container> {
        let wanted = |container: &Container| {
            let status = container.status();
            if !request.all && !status.has_process() && status != Status::Restarting {
                return false;
            }
            let definition = container.definition();
            request.labels.iter().all(|(key, value)| {
                definition
                    .merged
                    .labels
                    .get(key)
                    .is_some_and(|own| value.is_empty() || own == value)
            })
        };
        let mut containers: Vec<_> = self
            .index
            .all()
            .iter()
            .filter(|c| wanted(c))
            .map(|c| self.describe(c))
            .collect();
        let mut link_names = self.link_names();
        for container in &mut containers {
            container.link_names = link_names.remove(&container.id).unwrap_or_default();
        }
        containers.sort_by_key(|c| std::cmp::Reverse(c.created_nanos));
        containers
    }

    /// Emits an event about a container.
    pub fn emit_container(
        &self,
        container: &Container,
        action: &str,
        more: impl IntoIterator<Item = (String, String)>,
    ) {
        let definition = container.definition();
        if definition.is_hidden() {
            return;
        }
        let mut attributes: HashMap<String, String> = definition.merged.labels.clone().into_iter().collect();
        attributes.insert("name".into(), definition.name.clone());
        attributes.insert("image".into(), definition.spec.image.clone());
        attributes.extend(more);
        self.events.emit("container", action, &container.id, attributes);
    }
}
