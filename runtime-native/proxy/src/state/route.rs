//! A route as the table has it: its tasks, and the state that outlasts changes.

use crate::counters::clients::RateLimiter;
use crate::counters::metrics::Metrics;
use crate::state::health::{Ejections, Health};
use crate::state::service::Service;
use crate::upstream::Upstream;
use crate::{config, lock};
use hyper::header::HeaderValue;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Follows the id of a route in that of its canary.
pub const CANARY_SUFFIX: &str = "#canary";

pub struct Route {
    /// Host and path.
    pub id: HeaderValue,
    pub config: Arc<config::Route>,
    pub targets: Vec<Target>,
    /// How long requests wait while there is no task; zero if the service is to have none.
    pub hold: Duration,
    pub has_two_versions: bool,
    /// The same route with the canary's tasks, which `targets` then lacks. So no retry, ejection or wait can cross the versions.
    pub canary: Option<Arc<Route>>,
    pub service: Service,
    pub state: Arc<RouteState>,
}

impl Route {
    pub fn has_task(&self, task: &HeaderValue) -> bool {
        self.targets.iter().any(|target| target.task == task)
    }

    /// Whether a task that is not on probation can take requests.
    pub fn has_proven_task(&self) -> bool {
        self.targets
            .iter()
            .any(|target| !target.on_probation && target.upstream.is_usable())
    }
}

/// What a route keeps through changes.
#[derive(Default)]
pub struct RouteState {
    /// A canary shares those of its route.
    pub metrics: Arc<Metrics>,
    pub rate: RateLimiter,
    pub balancer: Balancer,
    pub ejections: Ejections,
    /// Requests that have not ended.
    pub requests: Arc<AtomicUsize>,
}

/// A task, and the way to it. See `ProxyBackend` in routes.proto.
pub struct Target {
    pub task: HeaderValue,
    pub upstream: Arc<Upstream>,
    pub on_probation: bool,
    pub version: u64,
    pub standby: bool,
    pub assets_only: bool,
    pub health: Arc<Health>,
}

impl Target {
    pub fn is_active(&self) -> bool {
        !self.standby && self.upstream.is_usable()
    }
}

#[derive(Default)]
pub struct Balancer {
    pub turn: AtomicUsize,
    is_short: AtomicBool,
    /// Since when requests find no task.
    short_since: Mutex<Option<Instant>>,
}

impl Balancer {
    pub fn end_shortage(&self) {
        if self.is_short.load(Relaxed) && self.is_short.swap(false, Relaxed) {
            *lock(&self.short_since) = None;
        }
    }

    pub fn short_since(&self, now: Instant) -> Instant {
        let since = *lock(&self.short_since).get_or_insert(now);
        self.is_short.store(true, Relaxed);
        since
    }
}
