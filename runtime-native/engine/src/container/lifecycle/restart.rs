//! Restarts containers: on request, and by their restart policy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use creel_failure::Backoff;

use crate::container::Container;
use crate::container::Containers;
use crate::container::record::{State, Status};
use crate::error::{ErrorCode, Result};
use crate::proto::{RestartPolicy, StopRequest};
use crate::spawn::spawn;

/// A container that ran for this long is restarted after the first delay again.
const STABLE_NANOS: i64 = 10_000_000_000;

/// Marks a container as being restarted on request: its exit neither removes it nor its secrets.
struct Requested<'a>(&'a AtomicBool);

impl<'a> Requested<'a> {
    fn mark(flag: &'a AtomicBool) -> Self {
        flag.store(true, Ordering::Relaxed);
        Self(flag)
    }
}

impl Drop for Requested<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

impl Containers {
    /// Stops a container, if it runs, and starts it. No other operation on the container comes in between.
    pub async fn restart(self: &Arc<Self>, request: &StopRequest) -> Result<()> {
        let container = self.index.find(&request.id)?;
        let _operation = container.operation.lock().await;
        let requested = Requested::mark(&container.restart_requested);
        match self.stop_locked(&container, request).await {
            Err(error) if error.code == ErrorCode::NotModified => {}
            stopped => stopped?,
        }
        drop(requested);
        self.start_if_stopped(&container).await?;
        self.emit_container(&container, "restart", []);
        Ok(())
    }

    /// Restarts a container after a delay, unless it is stopped or removed before.
    pub(crate) fn restart_after(self: &Arc<Self>, container: Arc<Container>, delay: Duration) {
        let containers = self.clone();
        spawn(async move {
            let mut watched = container.watch();
            tokio::select! {
                () = tokio::time::sleep(delay) => {}
                _ = watched.wait_for(|watched| !watched.restarting || watched.removed) => return,
            }
            containers.wait_for_others(&container).await;
            let _operation = container.operation.lock().await;
            if container.status() != Status::Restarting || containers.shutdown.has_begun() {
                return;
            }
            if let Err(error) = containers.start_again(&container).await {
                tracing::warn!(container = container.id, %error, "the container could not be restarted");
            }
        });
    }
}

/// Whether a restart policy restarts a container, by Docker's rules.
pub(crate) fn wants_restart(policy: &RestartPolicy, state: &State, exit_code: i32) -> bool {
    if state.manually_stopped {
        return false;
    }
    match policy.name.as_str() {
        "always" | "unless-stopped" => true,
        "on-failure" => {
            exit_code != 0 && (policy.max_retries == 0 || state.restart_count < policy.max_retries)
        }
        _ => false,
    }
}

impl Container {
    pub(crate) fn next_restart_delay(&self, lasted_nanos: i64) -> Duration {
        let mut delays = self.restart_delays.lock().expect("no panic while locked");
        restart_delay(&mut delays, lasted_nanos)
    }

    /// The next restart uses the first delay again.
    pub(crate) fn reset_restart_delay(&self) {
        self.restart_delays.lock().expect("no panic while locked").reset();
    }
}

/// The delay before the next restart: twice the last one, unless the container ran long enough.
fn restart_delay(delays: &mut Backoff, lasted_nanos: i64) -> Duration {
    if lasted_nanos >= STABLE_NANOS {
        delays.reset();
    }
    delays.next_delay()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_minute_and_begin_again_after_ten_seconds() {
        let mut delays = crate::container::handle::RESTART_DELAYS;
        let mut next = |lasted_nanos| restart_delay(&mut delays, lasted_nanos).as_millis();
        let first: Vec<_> = (0..12).map(|_| next(9_999_999_999)).collect();
        assert_eq!(
            first,
            [
                100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200, 60_000, 60_000
            ]
        );
        assert_eq!((next(10_000_000_000), next(0)), (100, 200));
    }

    #[test]
    fn restart_depends_on_policy_exit_code_and_retries() {
        let policy = |name: &str, max_retries| RestartPolicy {
            name: name.into(),
            max_retries,
        };
        let state = |restart_count, manually_stopped| State {
            restart_count,
            manually_stopped,
            ..State::default()
        };
        assert!(!wants_restart(&policy("", 0), &state(0, false), 1));
        assert!(!wants_restart(&policy("no", 0), &state(0, false), 1));
        assert!(wants_restart(&policy("always", 0), &state(9, false), 0));
        assert!(!wants_restart(&policy("always", 0), &state(0, true), 0));
        assert!(wants_restart(&policy("on-failure", 2), &state(1, false), 1));
        assert!(!wants_restart(&policy("on-failure", 2), &state(2, false), 1));
        assert!(!wants_restart(&policy("on-failure", 0), &state(0, false), 0));
    }
}
