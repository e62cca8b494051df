//! Counts the open requests of a service, by which the managers scale it and let it sleep.

use crate::lock;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

pub struct Activity(Mutex<Counts>);

struct Counts {
    /// Of this node's clients.
    in_flight: u32,
    /// Those that other proxies have passed on, and count as in flight themselves.
    relayed: u32,
    /// The time for which requests were in flight, summed until `changed`.
    busy: Duration,
    /// When a request has last begun or ended.
    changed: Instant,
}

/// A request, which counts as long as this exists.
pub struct OpenRequest {
    activity: Arc<Activity>,
    is_relayed: bool,
}

impl Default for Activity {
    fn default() -> Self {
        Self(Mutex::new(Counts {
            in_flight: 0,
            relayed: 0,
            busy: Duration::ZERO,
            changed: Instant::now(),
        }))
    }
}

impl Activity {
    pub fn begin(self: &Arc<Self>, is_relayed: bool) -> OpenRequest {
        self.count(is_relayed, 1, Instant::now());
        OpenRequest {
            activity: self.clone(),
            is_relayed,
        }
    }

    fn count(&self, is_relayed: bool, step: i32, now: Instant) {
        let counts = &mut *lock(&self.0);
        counts.busy = counts.busy_until(now);
        counts.changed = counts.changed.max(now);
        let open = match is_relayed {
            true => &mut counts.relayed,
            false => &mut counts.in_flight,
        };
        *open = open.saturating_add_signed(step);
    }

    /// The counts of a `ServiceActivity` of proto/creel/cluster/v1/sleep.proto.
    pub fn report(&self, now: Instant) -> Value {
        let counts = lock(&self.0);
        let idle = match counts.in_flight + counts.relayed {
            0 => now.saturating_duration_since(counts.changed),
            _ => Duration::ZERO,
        };
        json!({
            "inFlight": counts.in_flight,
            "relayed": counts.relayed,
            "busy": counts.busy_until(now).as_micros() as f64 / 1e3,
            "idle": idle.as_micros() as f64 / 1e3,
        })
    }
}

impl Counts {
    fn busy_until(&self, now: Instant) -> Duration {
        self.busy + now.saturating_duration_since(self.changed) * self.in_flight
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.activity.count(self.is_relayed, -1, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_the_time_of_open_requests_and_is_idle_only_without_any() {
        let activity = Activity::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        activity.count(false, 1, at(0));
        activity.count(false, 1, at(100));
        activity.count(true, 1, at(100));
        let open = json!({ "inFlight": 2, "relayed": 1, "busy": 300.0, "idle": 0.0 });
        assert_eq!(activity.report(at(200)), open);
        activity.count(false, -1, at(200));
        activity.count(false, -1, at(300));
        assert_eq!(activity.report(at(900))["idle"], 0.0);
        activity.count(true, -1, at(1000));
        let ended = json!({ "inFlight": 0, "relayed": 0, "busy": 400.0, "idle": 500.0 });
        assert_eq!(activity.report(at(1500)), ended);
    }
}
