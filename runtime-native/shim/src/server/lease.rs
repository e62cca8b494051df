//! Stops the container when its lease expires. It needs neither the engine nor creeld, which may both hang.

use creel_runtime::ContainerState;

use super::Server;
use crate::protocol::Lease;

impl Server {
    /// A stop that has begun is not taken back, since the program may be half shut down.
    pub(super) fn set_lease(&mut self, lease: Option<Lease>) {
        let kill_at = |lease: Option<Lease>| lease.map_or(u64::MAX, |lease| lease.kill_at);
        if !self.lease_expired || kill_at(lease) < kill_at(self.request.lease) {
            self.request.lease = lease;
        }
        self.enforce_lease();
    }

    pub(super) fn enforce_lease(&mut self) {
        let Some(lease) = self.request.lease else { return };
        let now = Lease::now();
        if now < lease.stop_at || self.init.pid == 0 || self.ended.is_some() {
            return;
        }
        let was_signalled = std::mem::replace(&mut self.lease_expired, true);
        let signal = if now >= lease.kill_at || self.status != ContainerState::Running {
            libc::SIGKILL
        } else if was_signalled {
            return;
        } else {
            lease.stop_signal
        };
        // If this fails, SIGKILL follows in every round until the container has exited.
        let _ = self.kill(signal, false, None);
    }
}
