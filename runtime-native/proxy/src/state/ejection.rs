//! Takes a task out of a route's rotation while it fails and its peers do not (outlier detection).
//!
//! Each proxy judges the requests that it balances itself. A success takes no lock and reads no clock, and nothing here has a timer: the
//! first request after a pause is the trial.

use crate::lock;
use crate::state::route::{Route, Target};
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

const ERRORS_TO_EJECT: u32 = 5;

impl Route {
    /// Notes how a task has responded to a request that this proxy has balanced.
    pub fn judge(&self, target: &Target, is_trial: bool, is_error: bool, now: impl Fn() -> Instant) {
        let (health, all) = (&target.health, &self.state.ejections);
        match (health.is_ejected(), is_error) {
            // it was sent before the ejection
            (true, _) if !is_trial => {}
            (true, true) => health.eject(now()),
            (true, false) => health.restore(now()),
            (false, true) => self.note_error(target, now()),
            (false, false) => {
                // Threads share a cache line for as long as none writes to it.
                let streaks = all.streaks.load(Relaxed);
                if health.succeeded_at.load(Relaxed) != streaks || health.streak.load(Relaxed) != 0 {
                    health.succeeded_at.store(streaks, Relaxed);
                    health.streak.store(0, Relaxed);
                }
            }
        }
    }

    fn note_error(&self, target: &Target, now: Instant) {
        let (health, all) = (&target.health, &self.state.ejections);
        if health.streak.load(Relaxed) == 0 {
            health.errors.store(0, Relaxed);
            health
                .streak
                .store(all.streaks.fetch_add(1, Relaxed) + 1, Relaxed);
        }
        let succeeding = self.targets.iter().filter(|peer| {
            peer.version == target.version && peer.is_active() && peer.health.streak.load(Relaxed) == 0
        });
        let last_success = succeeding
            .map(|peer| peer.health.succeeded_at.load(Relaxed))
            .max();
        // While all fail, as when their database is down, no task is to blame.
        let Some(last_success) = last_success else { return };
        let errors = health.errors.fetch_add(1, Relaxed).saturating_add(1);
        if errors >= ERRORS_TO_EJECT && last_success >= health.streak.load(Relaxed) {
            let _deciding = lock(&all.deciding);
            if !health.is_ejected() && !target.standby && self.ejected().count() < self.max_ejected() {
                health.eject(now);
            }
        }
    }

    /// Ends the ejections that the route's new list of tasks does not allow.
    pub fn limit_ejections(&self, now: Instant) {
        for target in self.ejected().skip(self.max_ejected()) {
            target.health.restore(now);
        }
    }

    fn ejected(&self) -> impl Iterator<Item = &Target> {
        self.targets
            .iter()
            .filter(|it| !it.standby && it.health.is_ejected())
    }

    /// None during a probation: an ejection would hide the errors by which the new version is judged.
    fn max_ejected(&self) -> usize {
        let in_rotation = || self.targets.iter().filter(|it| !it.standby);
        match self.config.eject == Some(false) || in_rotation().any(|it| it.on_probation) {
            true => 0,
            false => in_rotation().count() / 2,
        }
    }
}

#[cfg(test)]
mod tests;
