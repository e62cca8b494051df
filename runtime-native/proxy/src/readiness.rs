//! Tells load balancers whether to send traffic to this node.

use crate::answers::{self, Answer};
use crate::lock;
use crate::table::Table;
use hyper::StatusCode;
use hyper::header::CACHE_CONTROL;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

/// On any host, and without one.
pub const PATH: &str = "/.creel/ready";
/// Balancers ask more often.
const MEMORY: Duration = Duration::from_secs(120);

#[derive(Default)]
pub struct Readiness {
    asked: Mutex<Option<Instant>>,
}

impl Readiness {
    pub fn answer(&self, table: &Table) -> Answer {
        *lock(&self.asked) = Some(Instant::now());
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let answer = if table.is_drained {
            answers::text(StatusCode::SERVICE_UNAVAILABLE, "This node is drained.\n")
        } else if now < table.paused_until {
            answers::text(StatusCode::SERVICE_UNAVAILABLE, "This node takes a pause.\n")
        } else {
            answers::text(StatusCode::OK, "This node is ready.\n")
        };
        answers::with(answer, CACHE_CONTROL, "no-store")
    }

    pub fn has_balancer(&self) -> bool {
        lock(&self.asked).is_some_and(|at| at.elapsed() < MEMORY)
    }
}
