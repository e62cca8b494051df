//! Stops, signals and resizes containers.

use std::sync::Arc;

use std::time::Duration;

use creel_shim::client::{Shim, ShimError};
use creel_shim::protocol::{FailureKind, Lease};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::container::Container;
use crate::container::Containers;
use crate::container::errors::shim_error;
use crate::container::record::{Definition, PendingStop, Status};
use crate::container::spec::signals;
use crate::definition::WatchedState;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::StopRequest;
use crate::spawn::spawn;

/// How long a process may take to end after SIGKILL. One that hangs in the kernel must not block the caller for ever.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
const NO_TIMEOUT: Duration = Duration::from_secs(60 * 60 * 24 * 365);

impl Containers {
    /// Stops a container: sends its stop signal, and SIGKILL after the timeout.
    pub async fn stop(self: &Arc<Self>, request: &StopRequest) -> Result<()> {
        let container = self.index.find(&request.id)?;
        let _operation = container.operation.lock().await;
        self.stop_locked(&container, request).await
    }

    /// Stops a container. The caller holds the operation lock.
    pub(crate) async fn stop_locked(
        self: &Arc<Self>,
        container: &Arc<Container>,
        request: &StopRequest,
    ) -> Result<()> {
        if self.cancel_restart(container) {
            self.emit_container(container, "stop", []);
            return Ok(());
        }
        if !container.status().has_process() {
            let text = format!("container {} is not running", container.id);
            return Err(EngineError::new(ErrorCode::NotModified, text));
        }
        let definition = container.definition();
        let signal = signals::parse(&request.signal, definition.merged.stop_signal)?;
        let seconds = match request.default_timeout {
            false => request.timeout_seconds,
            true => grace_seconds(&definition),
        };
        container.update_even_if_unsaved(|state| state.manually_stopped = true);
        self.end(container, signal, grace_period(seconds)).await?;
        // It may have exited by itself just before, and be waiting for its restart.
        self.cancel_restart(container);
        container.sync_for_restart().await;
        self.emit_container(container, "stop", []);
        Ok(())
    }

    /// Ends all containers at the same time, each with its stop signal and grace period, and restarts none. The next engine
    /// sees containers that nobody stopped.
    pub(crate) async fn stop_all(self: &Arc<Self>) {
        self.shutdown.include_containers();
        self.end_all(self.index.all()).await;
        self.networks.settle().await;
    }

    /// The same for these containers.
    pub(crate) async fn end_all(self: &Arc<Self>, all: Vec<Arc<Container>>) {
        // Before the first signal: a program may exit because its database has stopped.
        for container in all.iter().filter(|c| c.status().has_process()) {
            container.mark_interrupted();
        }
        let mut ends = JoinSet::new();
        for container in all {
            let containers = self.clone();
            ends.spawn(async move {
                let _operation = container.operation.lock().await;
                if !container.status().has_process() {
                    return;
                }
                // Its start may have been under way.
                container.mark_interrupted();
                let definition = container.definition();
                let signal = definition.merged.stop_signal;
                match containers.end(&container, signal, grace_period(grace_seconds(&definition))).await {
                    Ok(()) => containers.emit_container(&container, "stop", []),
                    Err(error) => {
                        tracing::error!(container = container.id, %error, "the container could not be stopped")
                    }
                }
            });
        }
        ends.join_all().await;
    }

    /// Ends a container's process. The caller holds the operation lock.
    pub(crate) async fn end(
        &self,
        container: &Arc<Container>,
        signal: i32,
        grace_period: Duration,
    ) -> Result<()> {
        let grace_ms = u64::try_from(grace_period.as_millis()).unwrap_or(u64::MAX);
        let mut stop = PendingStop {
            signal,
            signalled: false,
            kill_at: Lease::now().saturating_add(grace_ms),
        };
        container.update_even_if_unsaved(|state| {
            // A request that is repeated after a restart of the engine gains no time, and sends no second signal.
            if let Some(earlier) = state.stop {
                stop.kill_at = stop.kill_at.min(earlier.kill_at);
                stop.signalled = earlier.signalled && earlier.signal == signal;
            }
            state.stop = state.status.has_process().then_some(stop);
        });
        self.finish_stop(container, stop).await
    }

    /// Continues a stop that an earlier engine has begun.
    pub(super) fn resume_stop(self: &Arc<Self>, container: Arc<Container>) {
        if container.state().stop.is_none() {
            return;
        }
        let containers = self.clone();
        spawn(async move {
            let _operation = container.operation.lock().await;
            let Some(stop) = container.state().stop else {
                return;
            };
            match containers.finish_stop(&container, stop).await {
                Ok(()) => containers.emit_container(&container, "stop", []),
                Err(error) => {
                    tracing::error!(container = container.id, %error, "the container could not be stopped")
                }
            }
        });
    }

    async fn finish_stop(&self, container: &Arc<Container>, stop: PendingStop) -> Result<()> {
        let mut watched = container.watch();
        let Some(shim) = container.shim() else {
            // It has exited, and is being cleaned up.
            return self.wait_for_end(container, &mut watched).await;
        };
        if !stop.signalled {
            self.send(container, &shim, stop.signal).await?;
            container.update_even_if_unsaved(|state| {
                if let Some(stop) = &mut state.stop {
                    stop.signalled = true;
                }
            });
        }
        let left = Duration::from_millis(stop.kill_at.saturating_sub(Lease::now()));
        if tokio::time::timeout(left, watched.wait_for(|watched| !watched.has_process))
            .await
            .is_ok()
        {
            return Ok(());
        }
        self.send(container, &shim, libc::SIGKILL).await?;
        self.wait_for_end(container, &mut watched).await
    }

    async fn wait_for_end(
        &self,
        container: &Container,
        watched: &mut watch::Receiver<WatchedState>,
    ) -> Result<()> {
        match tokio::time::timeout(KILL_TIMEOUT, watched.wait_for(|watched| !watched.has_process)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(EngineError::new(
                ErrorCode::ContainerFailed,
                format!(
                    "container {} did not exit within {} s after SIGKILL",
                    container.id,
                    KILL_TIMEOUT.as_secs()
                ),
            )),
        }
    }

    async fn send(&self, container: &Arc<Container>, shim: &Shim, signal: i32) -> Result<()> {
        let paused = container.status() == Status::Paused;
        match shim.kill(signal).await {
            // It has just exited, as wanted.
            Ok(()) | Err(ShimError::Gone(_)) => {}
            Err(ShimError::Failed(_)) if !container.status().has_process() => {}
            Err(ShimError::Failed(failure)) if failure.kind == FailureKind::Conflict => {}
            Err(error) => return Err(shim_error(error)),
        }
        self.emit_container(container, "kill", [("signal".to_owned(), signal.to_string())]);
        if paused {
            // A frozen process handles no signal. This fails if the signal has ended it already.
            let _ = shim.resume().await;
            container.update_even_if_unsaved(|state| {
                if state.status == Status::Paused {
                    state.status = Status::Running;
                }
            });
        }
        Ok(())
    }

    /// Sends a signal to a container's process.
    pub async fn kill(self: &Arc<Self>, reference: &str, signal: &str) -> Result<()> {
        let failed = |error: EngineError| error.context(format_args!("cannot kill container: {reference}"));
        let signal = signals::parse(signal, libc::SIGKILL)?;
        let container = self.index.find(reference).map_err(failed)?;
        let deadly = signal == libc::SIGKILL || signal == container.definition().merged.stop_signal;
        // There is no process that takes the signal. It cancels the restart.
        if container.status() == Status::Restarting {
            // The restart may be in progress: then the container runs a moment later.
            let _operation = container.operation.lock().await;
            if self.cancel_restart(&container) {
                container.sync_for_restart().await;
                return Ok(());
            }
        }
        let not_running = || failed(container.not_running());
        if !container.status().has_process() {
            return Err(not_running());
        }
        if deadly {
            container.update_even_if_unsaved(|state| state.manually_stopped = true);
        }
        let mut watched = container.watch();
        let shim = container.shim();
        let sent = match &shim {
            Some(shim) => shim.kill(signal).await,
            // It has exited, and is being cleaned up.
            None => Err(ShimError::Gone(None)),
        };
        let ended = match &sent {
            Err(ShimError::Gone(_)) => true,
            Err(ShimError::Failed(failure)) => failure.kind == FailureKind::Conflict,
            _ => false,
        };
        match sent {
            Ok(()) => {}
            Err(_) if ended && deadly => {
                self.wait_for_end(&container, &mut watched).await?;
                self.cancel_restart(&container);
                return Ok(());
            }
            Err(_) if ended => return Err(not_running()),
            Err(error) => return Err(shim_error(error)),
        }
        self.emit_container(&container, "kill", [("signal".to_owned(), signal.to_string())]);
        if let Some(shim) = shim.filter(|_| deadly && container.status() == Status::Paused) {
            // The signal may have ended it already.
            let _ = shim.resume().await;
        }
        if deadly {
            container.sync_for_restart().await;
        }
        if signal == libc::SIGKILL {
            // As with Docker, the container has exited when the caller gets the answer.
            self.wait_for_end(&container, &mut watched).await?;
        }
        Ok(())
    }

    /// Cancels a pending restart. Returns whether there was one.
    pub(crate) fn cancel_restart(&self, container: &Container) -> bool {
        let mut canceled = false;
        container.update_even_if_unsaved(|state| {
            if state.status == Status::Restarting {
                state.status = Status::Exited;
                state.manually_stopped = true;
                canceled = true;
            }
        });
        canceled
    }

    /// Sets the size of a container's terminal.
    pub async fn resize(&self, reference: &str, width: u32, height: u32) -> Result<()> {
        let container = self.index.find(reference)?;
        let shim = self.shim_in(&container, Status::Running)?;
        if !container.definition().spec.tty {
            return Ok(());
        }
        let size =
            |n: u32| u16::try_from(n).map_err(|_| EngineError::invalid(format!("invalid terminal size {n}")));
        shim.resize(size(width)?, size(height)?)
            .await
            .map_err(shim_error)?;
        self.emit_container(
            &container,
            "resize",
            [
                ("height".to_owned(), height.to_string()),
                ("width".to_owned(), width.to_string()),
            ],
        );
        Ok(())
    }

    pub(super) fn shim_in(&self, container: &Container, wanted: Status) -> Result<Arc<Shim>> {
        let status = container.status();
        match container.shim() {
            Some(shim) if status == wanted => Ok(shim),
            _ if status == Status::Paused => Err(EngineError::conflict(format!(
                "Container {} is already paused",
                container.id
            ))),
            _ if wanted == Status::Paused => Err(EngineError::conflict(format!(
                "Container {} is not paused",
                container.id
            ))),
            _ => Err(container.not_running()),
        }
    }
}

/// The seconds between a container's stop signal and SIGKILL; negative: no limit.
pub(super) fn grace_seconds(definition: &Definition) -> i32 {
    definition.spec.stop_timeout_seconds.unwrap_or(10)
}

/// How long a container may take to exit after its stop signal.
fn grace_period(seconds: i32) -> Duration {
    u64::try_from(seconds).map_or(NO_TIMEOUT, Duration::from_secs)
}
