//! A service's open requests, and those that wait for it to wake.

use crate::config::{Backends, Unwoken};
use crate::counters::activity::Activity;
use crate::state::canary::Canary;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// For each service.
const MAX_WAITING: usize = 2_000;

/// A service as the table has it. Its counts and its queue last through changes.
#[derive(Clone)]
pub struct Service {
    pub activity: Arc<Activity>,
    queue: Arc<Semaphore>,
    /// The number of its sleep, until it has a task again; 0 while it is awake.
    pub sleep: u64,
    pub wake_failure: Option<Unwoken>,
    pub canary: Option<Arc<Canary>>,
}

impl Service {
    pub fn new(backends: Option<&Backends>, before: Option<&Service>) -> Self {
        let canary = backends.and_then(|it| it.canary.as_ref());
        Self {
            canary: canary.map(|it| Arc::new(Canary::new(it, before.and_then(|it| it.canary.as_deref())))),
            activity: before.map(|it| it.activity.clone()).unwrap_or_default(),
            queue: before.map_or_else(|| Arc::new(Semaphore::new(MAX_WAITING)), |it| it.queue.clone()),
            sleep: backends.map_or(0, |it| it.sleep),
            wake_failure: backends.and_then(|it| it.wake_failure),
        }
    }

    /// A place among the requests that wait.
    pub fn enqueue(&self) -> Result<OwnedSemaphorePermit, Unwoken> {
        let place = self.queue.clone().try_acquire_owned();
        place.map_err(|_| Unwoken::QueueFull)
    }
}
