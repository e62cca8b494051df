//! Keeps a crash of the engine from repeating a command. A start is recorded before the command can run, and the next engine
//! leaves the container stopped as it was only if the shim proves that the command has not run.

use std::sync::Arc;

use creel_failure::OrWarn;
use creel_runtime::ContainerState;
use creel_shim::client::{Shim, ShimError};
use creel_storage::boot_id;

use crate::clock::now_nanos;
use crate::container::record::{PendingStart, Status};
use crate::container::spec::namespaces::RemappedUsers;
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::ids;
use crate::network::Attachment;

const UNKNOWN_OUTCOME: &str =
    "the engine or its machine stopped while the container was starting; its command may have run";

impl Containers {
    /// Saves a new run with its network, which a teardown releases from now on, also if this fails.
    pub(super) fn record_start(
        &self,
        container: &Container,
        attachment: &Attachment,
        users: Option<&RemappedUsers>,
    ) -> Result<()> {
        let run = ids::random_hex(4);
        // First, so that a recorded run without its directory means that the exec root was lost.
        let dir = self.paths_of_run(container, &run).state_dir;
        let created = std::fs::create_dir_all(&dir);
        container.update(|state| {
            state.run = run;
            state.start = Some(PendingStart {
                nanos: now_nanos(),
                boot_id: boot_id().to_owned(),
            });
            state.ids = users.map(|users| users.ids.clone());
            state.sandbox.clone_from(&attachment.sandbox);
            state.endpoints.clone_from(&attachment.endpoints);
            state.gateway_endpoint.clone_from(&attachment.gateway_endpoint);
            state.ports.clone_from(&attachment.ports);
        })?;
        created.map_err(|e| EngineError::io(format_args!("create {}", dir.display()), e))
    }

    /// Records the container as running if an earlier engine was starting it and the command may have run. It is then restored
    /// like any running container, which finds its exit.
    pub(super) async fn recover_start(self: &Arc<Self>, container: &Arc<Container>) {
        let state = container.state();
        let is_stopped = matches!(
            state.status,
            Status::Created | Status::Exited | Status::Restarting
        );
        if !is_stopped || state.run.is_empty() {
            return;
        }
        let dir = self.runtime_paths(container).state_dir;
        // Nothing syncs the exec root, so after a reboot it proves nothing.
        let is_same_boot = (state.start.as_ref()).is_some_and(|start| start.boot_id == boot_id());
        let (pid, error) = match Shim::connect(&dir).await {
            Ok((_, now)) if now.status == ContainerState::Created => return,
            Err(ShimError::Gone(None)) if is_same_boot && creel_shim::never_ran(&dir) => return,
            Ok((_, now)) if state.start.is_some() => (now.pid, ""),
            Err(ShimError::Gone(Some(_))) => (0, ""),
            // Up to 0.8.0 only the run's id was recorded, so the process has lost its network.
            Ok((shim, _)) => {
                shim.delete()
                    .await
                    .or_warn("kill a container that has no network");
                (0, UNKNOWN_OUTCOME)
            }
            Err(_) => (0, UNKNOWN_OUTCOME),
        };
        self.forget_health(container);
        container.update_even_if_unsaved(|state| {
            let nanos = state.start.as_ref().map_or_else(now_nanos, |start| start.nanos);
            state.set_running(pid, nanos);
            state.error = error.into();
        });
        self.update_linking(container);
        self.emit_attachments(container, true);
        self.emit_container(container, "start", []);
    }
}
