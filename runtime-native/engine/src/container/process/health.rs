//! Runs the health checks of containers.

use std::sync::Arc;
use std::time::Duration;

use creel_shim::client::ShimError;
use tokio::time::Instant;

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
/// The pause between early checks is a fifth of the container's age, within these bounds.
const MIN_EARLY_INTERVAL: Duration = Duration::from_millis(100);
const MAX_EARLY_INTERVAL: Duration = Duration::from_secs(2);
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

    /// Discards the saved health, which is that of an earlier run.
    pub(crate) fn forget_health(&self, container: &Container) {
        creel_failure::remove_leftover(container.dir.file(STATE_FILE));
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
            let starting = now_nanos() - started < check.start_period_nanos && is_starting(container);
            let wait = if starting {
                check.start_interval_nanos
            } else {
                check.interval_nanos
            };
            let due = Instant::now() + Duration::from_nanos(wait as u64);
            if container.definition().spec.early_health_checks() {
                self.check_early(container, check, due).await;
            }
            tokio::time::sleep_until(due).await;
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

    /// Checks a starting container until it passes or the next regular check is `due`. Failures do not count.
    async fn check_early(&self, container: &Arc<Container>, check: &Healthcheck, due: Instant) {
        let mut last_duration = Duration::ZERO;
        while is_starting(container) {
            let age = Duration::from_nanos((now_nanos() - container.state().started_nanos).max(0) as u64);
            // An expensive check must leave CPU time for the program that is starting.
            let pause = (age / 5)
                .clamp(MIN_EARLY_INTERVAL, MAX_EARLY_INTERVAL)
                .max(last_duration);
            if Instant::now() + pause >= due {
                return;
            }
            tokio::time::sleep(pause).await;
            if container.status() != Status::Running || self.is_not_listening_yet(container).await {
                continue;
            }
            let began = Instant::now();
            let result = self.check(container, check).await;
            last_duration = began.elapsed();
            if result.exit_code != 0 && is_exiting(container).await {
                return;
            }
            self.record_result(container, check, result, true);
        }
    }

    /// Whether the container exposes a TCP port but listens on none. Database images initialize their data with a temporary
    /// server that others cannot reach, and that would pass a check such as `pg_isready`.
    async fn is_not_listening_yet(&self, container: &Container) -> bool {
        let is_tcp = |port: &String| port.split_once('/').is_none_or(|(_, protocol)| protocol == "tcp");
        let exposes_tcp = container.definition().merged.exposed_ports.iter().any(is_tcp);
        exposes_tcp
            && !self
                .listening(&container.id)
                .await
                .is_ok_and(|reply| !reply.ports.is_empty())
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
        let (exit_code, output) = match self.exec_and_wait(container, cmd, limit, MAX_OUTPUT).await {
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
        may_fail_at_start: bool,
    ) {
        let mut health = container.health.lock().expect("no panic while locked");
        let found = &mut health.state;
        let before = found.status.clone();
        if result.exit_code == 0 {
            found.failing_streak = 0;
            found.status = "healthy".into();
        } else if !(may_fail_at_start && before == "starting") {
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

fn is_starting(container: &Container) -> bool {
    let health = container.health.lock().expect("no panic while locked");
    health.state.status == "starting"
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
