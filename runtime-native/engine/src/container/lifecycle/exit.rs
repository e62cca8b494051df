//! What happens when a container's process exits: cleanup, the new state, events, and the restart policy.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use creel_shim::client::{Shim, ShimError};
use creel_shim::protocol::ExitStatus;

use crate::blocking::blocking;
use crate::clock::{now_nanos, parse_rfc3339, rfc3339_nano};
use crate::container::Container;
use crate::container::Containers;
use crate::container::lifecycle::orphans::RunFiles;
use crate::container::lifecycle::restart::wants_restart;
use crate::container::mounts::secrets;
use crate::container::record::{State, Status};
use crate::container::spec::bundle::RuntimePaths;
use crate::error::Result;
use crate::error::storage_error;
use crate::network::addresses_of;
use crate::spawn::spawn;

impl Containers {
    /// Waits for a container's exit in the background.
    pub(crate) fn watch_exit(self: &Arc<Self>, container: Arc<Container>, shim: Arc<Shim>) {
        let containers = self.clone();
        spawn(async move {
            let (exit, shim_lock) = tokio::select! {
                ended = containers.wait_for_exit(&container, &shim) => ended,
                never = containers.report_out_of_memory(&container) => match never {},
            };
            containers.stop_health(&container);
            containers.starts.wait_while_busy().await;
            containers.handle_exit(container, exit).await;
            drop(shim_lock);
        });
    }

    /// Waits for a container's exit. The shim leaves the cleanup to the engine until the returned descriptor is dropped.
    pub(crate) async fn wait_for_exit(
        &self,
        container: &Container,
        shim: &Shim,
    ) -> (ExitStatus, Option<OwnedFd>) {
        loop {
            match shim.wait_and_hold().await {
                Ok(ended) => return ended,
                Err(ShimError::Gone(Some(exit))) => return (exit, None),
                Err(ShimError::Gone(None)) => {
                    tracing::error!(
                        container = container.id,
                        "the container's shim was killed; cleaning up after it"
                    );
                    return (unknown_exit(137), None);
                }
                Err(error) => {
                    tracing::warn!(container = container.id, %error, "waiting for the container's exit failed; trying again");
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            }
        }
    }

    /// Cleans up after a container's process, records its exit, and applies the restart policy.
    pub(crate) async fn handle_exit(self: &Arc<Self>, container: Arc<Container>, exit: ExitStatus) {
        self.tear_down(&container).await;
        self.execs.forget_unstarted(&container.id);
        let reported = container.state().oom_killed;
        let definition = container.definition();
        let policy = definition.spec.restart.clone().unwrap_or_default();
        let started = container.state().started_nanos;
        let finished = parse_rfc3339(&exit.finished_at).unwrap_or_else(now_nanos);
        let stopping = self.shutdown.has_begun();
        let secrets = self.secrets_dir(&container);
        let (mut again, mut requested) = (false, false);
        let saved = self.record_stopped(&container, |state| {
            // Decided under the state's lock, so that no stop request comes in between.
            again = !stopping && wants_restart(&policy, state, exit.code);
            requested = container.restart_requested.load(Ordering::Relaxed);
            if !again
                && !requested
                && let Some(secrets) = &secrets
            {
                secrets::unmount(secrets);
            }
            state.status = if again { Status::Restarting } else { Status::Exited };
            state.restart_count += i32::from(again);
            state.pid = 0;
            state.exit_code = exit.code;
            state.oom_killed = exit.oom_killed;
            if exit.oom_killed && !reported {
                state.oom_killed_nanos = Some(finished);
            }
            if exit.lease_expired {
                state.interrupted = Some(true);
                state.error = "its failover lease expired: its node could not reach the leader".into();
            }
            state.interrupted = Some(exit.terminated || state.interrupted == Some(true));
            state.finished_nanos = finished;
        });
        if let Err(error) = saved {
            tracing::error!(container = container.id, %error, "the container's exit could not be saved");
        }
        container.sync_for_restart().await;
        if exit.oom_killed && !reported {
            self.emit_container(&container, "oom", []);
        }
        let lasted = (finished - started).max(0);
        self.emit_container(
            &container,
            "die",
            [
                ("exitCode".to_owned(), exit.code.to_string()),
                ("execDuration".to_owned(), (lasted / 1_000_000_000).to_string()),
            ],
        );
        container.notify_exit();
        if exit.code == 0 && !again && !definition.spec.auto_remove && !container.state().manually_stopped {
            container.sync_completion();
        }
        if again {
            let delay = container.next_restart_delay(lasted);
            self.restart_after(container, delay);
            return;
        }
        if definition.spec.auto_remove && !requested {
            self.remove_later(container);
        }
    }

    /// Releases what a container uses while it runs. It is no error if there is nothing. The state keeps the run's id until
    /// [`record_stopped`](Self::record_stopped).
    pub(crate) async fn tear_down(&self, container: &Arc<Container>) {
        self.stop_health(container);
        if let Some(shim) = container.shim() {
            match shim.delete().await {
                Ok(()) | Err(ShimError::Gone(_)) => {}
                Err(error) => {
                    tracing::warn!(container = container.id, %error, "the container's shim could not be ended")
                }
            }
            // A shim that has reported the exit ends by itself, but perhaps not at once.
            self.clean_up_after_shim(container).await;
            container.set_shim(None);
        }
        let state = container.state();
        if state.started_nanos > state.finished_nanos {
            self.emit_attachments(container, false);
        }
        if !state.sandbox.is_empty() {
            if let Err(error) = self
                .networks
                .withdraw_names(&state.sandbox, &state.endpoints)
                .await
            {
                tracing::warn!(container = container.id, %error, "the container's names resolve a moment longer");
            }
            let endpoints = state.endpoints.iter().chain(&state.gateway_endpoint);
            let addresses = endpoints.flat_map(addresses_of).collect();
            self.networks
                .detach(&state.sandbox, addresses, !state.ports.is_empty());
        }
        self.volumes
            .release(&container.definition().mounts, &container.id)
            .await;
        let (storage, id) = (self.storage.clone(), container.id.clone());
        let paths = self.runtime_paths(container);
        let definition = container.definition();
        let released = blocking(move || {
            secrets::unmount_and_remove(&paths.rootfs);
            secrets::unmount_and_remove(&paths.shm_dir);

            if definition.plugin.is_some() {
                return Ok(());
            }
            let images = crate::container::mounts::images::release(&*storage, &definition);
            storage.release(&id).map_err(storage_error).and(images)
        })
        .await;
        if let Err(error) = released {
            tracing::warn!(container = container.id, %error, "the container's root file system could not be unmounted");
        }
    }

    /// Saves the state of a container after its cleanup, and only then removes the files of the run: until the exit is
    /// saved, only the shim's record has it.
    pub(crate) fn record_stopped(
        self: &Arc<Self>,
        container: &Container,
        change: impl FnOnce(&mut State),
    ) -> Result<()> {
        let RuntimePaths {
            state_dir, cgroup, ..
        } = self.runtime_paths(container);
        let mut ran = false;
        container.update(|state| {
            ran = !state.run.is_empty();
            state.run.clear();
            state.start = None;
            state.stop = None;
            state.ids = None;
            state.sandbox.clear();
            state.endpoints.clear();
            state.gateway_endpoint = None;
            state.ports.clear();
            change(state);
        })?;
        if ran {
            RunFiles { state_dir, cgroup }.remove(&self.shutdown);
        }
        Ok(())
    }

    /// The directory with the container's secrets and configs, if it has any. They are not kept once no further run is
    /// planned.
    pub(crate) fn secrets_dir(&self, container: &Container) -> Option<PathBuf> {
        let has_some = !container.definition().spec.files.is_empty();
        has_some.then(|| self.runtime_paths(container).secrets_dir)
    }

    /// Kills and removes what a container has left whose shim was killed.
    pub(crate) async fn clean_up_after_shim(&self, container: &Container) {
        let paths = self.runtime_paths(container);
        let cleaned = blocking(move || {
            creel_shim::cleanup(&paths.state_dir, &paths.cgroup)
                .map_err(|e| crate::error::EngineError::io("clean up after a shim", e))
        });
        if let Err(error) = cleaned.await {
            tracing::warn!(container = container.id, %error, "cleaning up after the container's shim failed");
        }
    }
}

/// The exit status of a process about which nothing else is known.
pub(crate) fn unknown_exit(code: i32) -> ExitStatus {
    ExitStatus {
        code,
        signal: None,
        oom_killed: false,
        lease_expired: false,
        terminated: false,
        finished_at: rfc3339_nano(now_nanos()),
    }
}
