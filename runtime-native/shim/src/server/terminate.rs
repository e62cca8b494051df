//! Stops the container when the shim gets SIGTERM. So a machine shuts its containers down in order even if no engine runs.

use std::time::{Duration, Instant};

use creel_runtime::ContainerState;

use super::Server;

/// A stop that SIGTERM has asked for.
pub(super) struct Termination {
    since: Instant,
    signalled: bool,
}

impl Server {
    pub(super) fn terminate(&mut self) {
        self.termination.get_or_insert(Termination {
            since: Instant::now(),
            signalled: false,
        });
    }

    pub(super) fn enforce_termination(&mut self) {
        let is_alive = self.init.pid != 0 && self.ended.is_none();
        let Some(termination) = self.termination.as_mut().filter(|_| is_alive) else {
            return;
        };
        let stop = self.request.stop;
        let grace = stop.grace_seconds.map_or(Duration::MAX, Duration::from_secs);
        let signal = if self.status == ContainerState::Created {
            libc::SIGKILL
        } else if !std::mem::replace(&mut termination.signalled, true) {
            stop.signal
        } else if termination.since.elapsed() >= grace {
            libc::SIGKILL
        } else {
            return;
        };
        // If this fails, SIGKILL follows in every round after the grace period.
        let _ = self.kill(signal, false, None);
        // A frozen process handles no signal. This fails unless it is paused.
        let _ = self.resume();
    }
}
