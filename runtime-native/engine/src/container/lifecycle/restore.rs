//! Restores containers when the engine starts: running ones are watched again, exits that happened meanwhile are
//! recorded, and unfinished operations are completed or cleaned up.

use std::collections::HashSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use creel_failure::OrWarn;
use creel_runtime::ContainerState;
use creel_shim::client::{Shim, ShimError};

use crate::blocking::blocking;
use crate::container::Container;
use crate::container::Containers;
use crate::container::errors::shim_error;
use crate::container::lifecycle::create::requested_networks;
use crate::container::lifecycle::exit::unknown_exit;
use crate::container::lifecycle::orphans::RunFiles;
use crate::container::lifecycle::restart::wants_restart;
use crate::container::mounts::secrets;
use crate::container::record::{ContainerDir, Definition, Loaded, State, Status, UNKNOWN_EXIT_CODE};
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::proto::RestartPolicy;
use crate::spawn::spawn;

impl Containers {
    /// Reads all records, and brings every container to its current state. Returns those of plugins.
    pub async fn restore(self: &Arc<Self>) -> Result<Vec<Arc<Container>>> {
        let all = self.load_records().await?;
        let mut of_plugins = Vec::new();
        for container in &all {
            // Before anything new can take these addresses.
            let state = container.state();
            self.networks
                .restore_addresses(state.endpoints.iter().chain(&state.gateway_endpoint));
            match container.definition().plugin {
                Some(_) => of_plugins.push(container.clone()),
                None => self.index.insert(container.clone()),
            }
            if !state.run.is_empty() {
                self.volumes
                    .keep_mounted(&container.definition().mounts, &container.id)
                    .await;
            }
        }
        self.volumes.unmount_unused();
        self.restore_roots(&all).await?;
        self.remove_leftovers(&all).await?;
        let restored: Vec<_> = all
            .into_iter()
            .map(|container| {
                let containers = self.clone();
                spawn(async move { containers.restore_one(container).await })
            })
            .collect();
        let mut again = Vec::new();
        for task in restored {
            match task.await {
                Ok(container) => again.extend(container),
                Err(error) => tracing::error!(%error, "restoring a container failed"),
            }
        }
        // Only now: a restart waits for containers that it joins, and those have to be known.
        for container in again {
            self.restart_after(container, Duration::ZERO);
        }
        Ok(of_plugins)
    }

    /// Creates root file systems again that were lost in a power cut, since a creation waits only for the record to be
    /// synced.
    async fn restore_roots(self: &Arc<Self>, containers: &[Arc<Container>]) -> Result<()> {
        let without: Vec<_> = (containers.iter())
            .filter(|container| !self.storage.holds(&container.id))
            .map(|container| container.definition())
            .filter(|definition| !definition.image_id.is_empty())
            .collect();
        if without.is_empty() {
            return Ok(());
        }
        let containers = self.clone();
        blocking(move || {
            for definition in without {
                let image = containers.images.resolve(&definition.image_id);
                let made = image.and_then(|image| {
                    containers
                        .images
                        .prepare_rootfs(&definition.id, &image)
                });
                match made {
                    Ok(()) => tracing::warn!(
                        container = definition.id,
                        "the container's root file system was damaged and has been created again; what it had written is lost"
                    ),
                    Err(error) => {
                        tracing::error!(container = definition.id, %error, "the container's root file system is damaged and could not be created again")
                    }
                }
            }
            Ok(())
        })
        .await
    }

    async fn load_records(&self) -> Result<Vec<Arc<Container>>> {
        let root = self.config.data_root.join("containers");
        let failed = |e| EngineError::io(format_args!("read {}", root.display()), e);
        let mut containers = Vec::new();
        for entry in fs::read_dir(&root).map_err(failed)? {
            let id = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            let dir = ContainerDir::new(&self.config.data_root, &id);
            match self.load_record(&dir, &id) {
                Ok(Some((definition, state))) if definition.build => {
                    self.remove_build_step(&Container::new(dir, definition, state));
                }
                Ok(Some((definition, state))) if definition.plugin.is_some() => {
                    containers.push(Arc::new(Container::new(dir, definition, state)));
                }
                Ok(Some((definition, state))) => {
                    match self.index.reserve(&definition.name, &id) {
                        Ok(_) => {}
                        Err(error) => {
                            tracing::error!(container = id, %error, "the container's name is used by another one")
                        }
                    }
                    containers.push(Arc::new(Container::new(dir, definition, state)));
                }
                Ok(None) => {
                    tracing::info!(
                        container = id,
                        "removing what an unfinished creation or removal has left"
                    );
                    for volume in dir.pending_volumes() {
                        self.volumes.discard_at_start(volume).await;
                    }
                    dir.remove().or_warn("remove an unfinished container");
                }
                Err(error) => {
                    tracing::error!(container = id, %error, "the container's record cannot be read; the container is ignored")
                }
            }
        }
        Ok(containers)
    }

    /// Kills and removes what a build step of an earlier engine has left. [`Self::remove_leftovers`] does the rest.
    fn remove_build_step(&self, container: &Container) {
        if !container.state().run.is_empty() {
            let paths = self.runtime_paths(container);
            if let Err(error) = creel_shim::cleanup(&paths.state_dir, &paths.cgroup) {
                tracing::warn!(container = container.id, %error, "cleaning up after a build step failed");
            }
        }
        if let Err(error) = container.dir.remove() {
            tracing::warn!(container = container.id, %error, "the records of a build step could not be removed");
        }
    }

    /// Reads a container's records; none if its creation did not finish.
    fn load_record(&self, dir: &ContainerDir, id: &str) -> Result<Option<(Definition, State)>> {
        let state = dir.load_state()?;
        let lived =
            |state: &State| state.version > 0 && !matches!(state.status, Status::Removing | Status::Dead);
        let unfinished = !matches!(&state, Loaded::Valid(state) if lived(state));
        let (definition, lost) = match dir.load_definition()? {
            Loaded::Valid(definition) if definition.id == id => (definition, None),
            Loaded::Corrupt(error) => (Definition::placeholder(id, self.storage.name()), Some(error)),
            _ if unfinished => return Ok(None),
            _ => {
                let error = format!("{} has no container.json", dir.path().display());
                (Definition::placeholder(id, self.storage.name()), Some(error))
            }
        };
        if let Some(error) = &lost {
            tracing::error!(
                container = id,
                error,
                "the container's definition is damaged; it can only be removed"
            );
        }
        let mut state = match state {
            Loaded::Valid(state) => state,
            unknown => {
                // Assumes the networks that it was created with.
                let networks = requested_networks(&definition.spec);
                let mut state = State::default();
                if let Loaded::Corrupt(error) = unknown {
                    tracing::error!(
                        container = id,
                        error,
                        "the container's state is damaged; assuming that it has exited"
                    );
                    state = State::unknown(error, definition.created_nanos);
                }
                State { networks, ..state }
            }
        };
        if let Some(error) = lost {
            state.error = error;
        }
        Ok(Some((definition, state)))
    }

    /// Removes root file systems, sandboxes and directories that belong to no container.
    async fn remove_leftovers(self: &Arc<Self>, containers: &[Arc<Container>]) -> Result<()> {
        let known: HashSet<String> = containers.iter().map(|c| c.id.clone()).collect();
        let records = self.config.data_root.join("containers");
        let sandboxes: HashSet<String> = containers.iter().map(|c| c.state().sandbox).collect();
        let runs: HashSet<PathBuf> = containers
            .iter()
            .map(|c| self.runtime_paths(c).state_dir)
            .collect();
        for sandbox in self.networks.sandboxes() {
            if !sandboxes.contains(&sandbox) {
                self.networks.detach(&sandbox, Vec::new(), false);
            }
        }
        let (storage, exec_root) = (self.storage.clone(), self.config.exec_root.join("containers"));
        let cgroup_parent = self.config.cgroup_parent.trim_end_matches('/').to_owned();
        let subpaths = self.config.exec_root.join("subpaths");
        let lost = blocking(move || {
            crate::container::mounts::subpaths::remove_leftovers(&subpaths);
            let mut lost = Vec::new();
            // A container with an unreadable record keeps what belongs to it.
            let unknown = |id: &String| !known.contains(id) && !records.join(id).exists();
            let owner = |root: &str| crate::container::mounts::images::container_of(root).to_owned();
            for info in storage
                .containers()
                .into_iter()
                .filter(|i| unknown(&owner(&i.id)))
            {
                storage.remove(&info.id).map_err(storage_error)?;
            }
            for entry in fs::read_dir(&exec_root).into_iter().flatten().flatten() {
                let id = entry.file_name().to_string_lossy().into_owned();
                for shim in fs::read_dir(entry.path()).into_iter().flatten().flatten() {
                    let name = shim.file_name().to_string_lossy().into_owned();
                    let Some(run) = name.strip_prefix("shim-") else {
                        continue;
                    };
                    if runs.contains(&shim.path()) || !(known.contains(&id) || unknown(&id)) {
                        continue;
                    }
                    let cgroup = format!("{cgroup_parent}/{id}-{run}");
                    if let Err(error) = creel_shim::cleanup(&shim.path(), &cgroup) {
                        tracing::warn!(container = id, %error, "cleaning up after the container failed");
                    }
                    let state_dir = shim.path();
                    lost.push(RunFiles { state_dir, cgroup });
                }
                if unknown(&id) {
                    for mounted in ["files", "shm", "rootfs"] {
                        secrets::unmount_and_remove(&entry.path().join(mounted));
                    }
                    // It stays while it has runs, and goes with the last of them.
                    let _ = fs::remove_dir(entry.path());
                }
            }
            Ok(lost)
        })
        .await?;
        for run in lost {
            run.remove(&self.shutdown);
        }
        Ok(())
    }

    /// Restores one container. Returns it if it has to be started.
    async fn restore_one(self: Arc<Self>, container: Arc<Container>) -> Option<Arc<Container>> {
        self.recover_start(&container).await;
        let state = container.state();
        self.load_health(&container);
        if !matches!(state.status, Status::Removing | Status::Dead) {
            self.forward_log(&container, None).await;
        }
        match state.status {
            Status::Running | Status::Paused => self.reconnect(container).await,
            Status::Removing | Status::Dead => {
                if let Err(error) = self.finish_removal(&container).await {
                    tracing::error!(container = container.id, %error, "the container could not be removed");
                }
            }
            Status::Created | Status::Exited | Status::Restarting => {
                // There may be a process that waits for its start.
                self.reconnect_for_tear_down(&container).await;
                self.tear_down(&container).await;
                if let Err(error) = self.record_stopped(&container, |_| {}) {
                    tracing::error!(container = container.id, %error, "the container's state could not be saved");
                }
                let policy = container.definition().spec.restart.clone().unwrap_or_default();
                if state.status == Status::Restarting || restarts_with_the_engine(&policy, &state) {
                    container
                        .update(|s| {
                            if s.status != Status::Restarting {
                                s.restart_count = 0;
                            }
                            s.status = Status::Restarting;
                        })
                        .or_warn("save a container's state");
                    return Some(container);
                } else if state.status == Status::Exited {
                    if let Some(secrets) = self.secrets_dir(&container) {
                        secrets::unmount(&secrets);
                    }
                    if container.definition().spec.auto_remove {
                        self.remove_later(container);
                    }
                }
            }
        }
        None
    }

    async fn leave_other_networks(&self, container: &Container) {
        let state = container.state();
        if state.sandbox.is_empty() {
            return;
        }
        let endpoints = state.endpoints.into_iter().chain(state.gateway_endpoint);
        let known = endpoints.map(|e| e.network_id).collect();
        if let Err(error) = self.networks.disconnect_unknown(&state.sandbox, known).await {
            tracing::warn!(container = container.id, %error, "the container could not be disconnected from a network it does not belong to");
        }
    }

    async fn reconnect(self: &Arc<Self>, container: Arc<Container>) {
        let exit = match Shim::connect(&self.runtime_paths(&container).state_dir).await {
            Ok((shim, now)) => {
                let shim = Arc::new(shim);
                container.set_shim(Some(shim.clone()));
                if now.status != ContainerState::Stopped {
                    self.leave_other_networks(&container).await;
                    self.resume_if_needed(&container, &shim, now.status).await;
                    self.watch_exit(container.clone(), shim);
                    self.resume_health(&container);
                    self.resume_stop(container);
                    return;
                }
                self.wait_for_exit(&container, &shim).await.0
            }
            Err(error) => {
                self.clean_up_after_shim(&container).await;
                match error {
                    ShimError::Gone(Some(exit)) => exit,
                    _ => {
                        container.mark_interrupted();
                        unknown_exit(UNKNOWN_EXIT_CODE)
                    }
                }
            }
        };
        tracing::info!(
            container = container.id,
            code = exit.code,
            "the container exited while the engine was not running"
        );
        self.handle_exit(container.clone(), exit).await;
        // A restart along with the engine does not count as one of the container's.
        container
            .update(|state| {
                if matches!(state.status, Status::Restarting | Status::Running) {
                    state.restart_count = 0;
                }
            })
            .or_warn("save a container's state");
    }

    /// Resumes a container that was frozen temporarily, or whose pause was not recorded; corrects the state if its processes
    /// are not frozen.
    async fn resume_if_needed(&self, container: &Container, shim: &Shim, now: ContainerState) {
        let frozen = now == ContainerState::Paused;
        let state = container.state();
        if state.status == Status::Paused && frozen && !state.paused_to_commit {
            return;
        }
        let resumed = match frozen {
            true => shim.resume().await.map_err(shim_error),
            false => Ok(()),
        };
        let running = |state: &mut State| state.status = Status::Running;
        if let Err(error) = resumed.and_then(|()| match state.status {
            Status::Paused => container.update(running),
            _ => Ok(()),
        }) {
            tracing::error!(container = container.id, %error, "the container could not be resumed");
        }
    }

    async fn reconnect_for_tear_down(&self, container: &Arc<Container>) {
        let paths = self.runtime_paths(container);
        if container.state().run.is_empty() {
            return;
        }
        match Shim::connect(&paths.state_dir).await {
            Ok((shim, _)) => container.set_shim(Some(Arc::new(shim))),
            Err(_) => self.clean_up_after_shim(container).await,
        }
    }

    async fn finish_removal(self: &Arc<Self>, container: &Arc<Container>) -> Result<()> {
        self.reconnect_for_tear_down(container).await;
        self.tear_down(container).await;
        self.record_stopped(container, |_| {})?;
        self.remove_parts(container, container.state().remove_volumes)
            .await?;
        self.index.remove(&container.id);
        Ok(())
    }
}

/// Whether a container is started when the engine starts, by Docker's rules: `always` applies even if a person stopped it.
fn restarts_with_the_engine(policy: &RestartPolicy, state: &State) -> bool {
    let was_up = state.started_nanos != 0 && state.status == Status::Exited;
    was_up && (policy.name == "always" || wants_restart(policy, state, state.exit_code))
}
