//! Runs the health checks of containers.

use std::sync::Arc;
use std::time::Duration;

use creel_shim::client::ShimError;

use crate::clock::{now_nanos, span};
use crate::container::Container;
use crate::container::Containers;
use crate::container::handle::HealthState;
use crate::container::record::Status;
use crate::proto::{HealthResult, Healthcheck};
use crate::spawn::spawn;
use crate::write_file::write_file;

const MAX_RESULTS: usize = 5;
const MAX_OUTPUT: usize = 4096;
/// A check that fails may fail because the container is exiting. This is how long to wait for that exit.
const EXIT_GRACE: Duration = Duration::from_millis(100);
/// The file in a container's directory that keeps the health state for a restarted engine.
const STATE_FILE: &str = "health.json";

impl Containers {
    /// Starts the health checks of a container that was started, if it has any.
    pub(crate) fn start_health(self: &Arc<Self>, container: &Arc<Container>) {
        self.check_from(container, HealthState::default());
    }

    /// Continues the checks after a restart of the engine.
    pub(crate) fn resume_health(self: &Arc<Self>, container: &Arc<Container>) {
        self.check_from(container, load(container));
    }

    /// Loads the health of a container that exited before the engine started.
    pub(crate) fn load_health(&self, container: &Container) {
        container.health.lock().expect("no panic while locked").state = load(container);
    }

    fn check_from(self: &Arc<Self>, container: &Arc<Container>, mut state: HealthState) {
        let Some(check) = container.definition().merged.healthcheck.clone() else {
            return;
        };
        let (containers, checked) = (self.clone(), container.clone());
        let mut health = container.health.lock().expect("no panic while locked");
        if let Some(task) = health.task.take() {
            task.abort();
        }
        if state.status.is_empty() {
            state.status = "starting".into();
            save(container, &state);
        }
        health.state = state;
        let task = spawn(async move { containers.run_checks(&checked, &check).await });
        health.task = Some(task.abort_handle());
    }

    /// Stops the checks.
    pub(crate) fn stop_health(&self, container: &Container) {
        let mut health = container.health.lock().expect("no panic while locked");
        if let Some(task) = health.task.take() {
            task.abort();
        }
    }

    async fn run_checks(&self, container: &Arc<Container>, check: &Healthcheck) {
        let started = container.state().started_nanos;
        loop {
            let starting = now_nanos() - started < check.start_period_nanos
                && container
                    .health
                    .lock()
                    .expect("no panic while locked")
                    .state
                    .status
                    == "starting";
            let wait = if starting {
                check.start_interval_nanos
            } else {
                check.interval_nanos
            };
            tokio::time::sleep(Duration::from_nanos(wait as u64)).await;
            match container.status() {
                Status::Running => {}
                Status::Paused => continue,
                _ => return,
            }
            let result = self.check(container, check).await;
            if result.exit_code != 0 && is_exiting(container).await {
                return;
            }
            let in_start_period = result.start_nanos - started < check.start_period_nanos;
            self.record_result(container, check, result, in_start_period);
        }
    }

    async fn check(&self, container: &Arc<Container>, check: &Healthcheck) -> HealthResult {
        let start_nanos = now_nanos();
        let limit = Duration::from_nanos(check.timeout_nanos as u64);
        let cmd = match check.test.first().map(String::as_str) {
            Some("CMD-SHELL") => {
                let mut shell = container.definition().merged.shell.clone();
                if shell.is_empty() {
                    shell = vec!["/bin/sh".to_owned(), "-c".to_owned()];
                }
                shell.extend_from_slice(&check.test[1..]);
                shell
            }
            _ => check.test[1..].to_vec(),
        };
        let (exit_code, output) = match self.exec_to_end(container, cmd, limit, MAX_OUTPUT).await {
            Ok((code, output)) => {
                let output = String::from_utf8_lossy(&output).into_owned();
                match code {
                    Some(code) => (code, output),
                    None => (-1, too_long(check.timeout_nanos, &output)),
                }
            }
            Err(error) => (-1, error.text),
        };
        HealthResult {
            start_nanos,
            end_nanos: now_nanos(),
            exit_code,
            output,
        }
    }

    fn record_result(
        &self,
        container: &Arc<Container>,
        check: &Healthcheck,
        result: HealthResult,
        in_start_period: bool,
    ) {
        let mut health = container.health.lock().expect("no panic while locked");
        let found = &mut health.state;
        let before = found.status.clone();
        if result.exit_code == 0 {
            found.failing_streak = 0;
            found.status = "healthy".into();
        } else if !(in_start_period && before == "starting") {
            found.failing_streak += 1;
            if found.failing_streak >= check.retries {
                found.status = "unhealthy".into();
            }
        }
        if found.log.len() == MAX_RESULTS {
            found.log.pop_front();
        }
        found.log.push_back(result);
        save(container, found);
        let after = found.status.clone();
        drop(health);
        if before != after {
            self.emit_container(container, &format!("health_status: {after}"), []);
        }
    }
}

/// Whether the container is about to exit.
async fn is_exiting(container: &Container) -> bool {
    let Some(shim) = container.shim() else { return true };
    let end = tokio::time::timeout(EXIT_GRACE, shim.wait()).await;
    matches!(end, Ok(Ok(_) | Err(ShimError::Gone(_))))
}

fn too_long(nanos: i64, output: &str) -> String {
    let text = format!("Health check exceeded timeout ({})", span(nanos as u64));
    if output.is_empty() {
        text
    } else {
        format!("{text}: {output}")
    }
}

fn load(container: &Container) -> HealthState {
    let kept = std::fs::read(container.dir.file(STATE_FILE)).ok();
    let found = kept.and_then(|json| serde_json::from_slice(&json).ok());
    found.unwrap_or_default()
}

/// Saves the health state for a restarted engine.
fn save(container: &Container, state: &HealthState) {
    let json = serde_json::to_vec(state).unwrap_or_default();
    if let Err(error) = write_file(&container.dir.file(STATE_FILE), &json, false) {
        tracing::warn!(container = container.id, %error, "the container's health could not be saved");
    }
}
