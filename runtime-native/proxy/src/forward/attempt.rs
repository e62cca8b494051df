//! Counts how a task has responded to one request.

use crate::protocol::deadline::{self, SUSPICIOUS_WAIT};
use crate::protocol::outcome::Outcome;
use crate::protocol::upload::Progress;
use crate::response::call::GrpcCall;
use crate::response::download::ServedBy;
use crate::state::route::{Route, Target};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy)]
pub struct Attempt {
    /// The task's position in the route's targets.
    pub index: usize,
    /// The time until the response's header. None unless the request counts in the task's metrics, which its own node keeps.
    pub took: Option<Duration>,
    pub is_write: bool,
    /// Whether it counts for ejection.
    pub is_judged: bool,
    pub is_trial: bool,
    pub deadline: Option<Instant>,
}

impl Attempt {
    /// A `call` is counted at its end, with the outcome that it has then.
    pub fn count(self, route: &Arc<Route>, outcome: Outcome, call: Option<&mut GrpcCall>) {
        let target = &route.targets[self.index];
        if let Some(call) = call {
            if self.took.is_some() {
                target.upstream.tally.note_stream();
            }
            let route = route.clone();
            return call.on_end(move |outcome| self.count(&route, outcome, None));
        }
        let outcome = outcome.with_deadline(self.deadline);
        let is_error = outcome.is_error();
        if let Some(took) = self.took {
            target.upstream.tally.note_answer(self.is_write, is_error);
            target.upstream.responses.count(outcome.status, is_error, took);
        }
        if self.is_judged && !outcome.has_expired {
            route.judge(target, self.is_trial, is_error, Instant::now);
        }
    }
}

/// An extension of a gRPC request: the task that has it, for the log of a call that is dropped.
#[derive(Clone, Default)]
pub struct Asked(pub Arc<Mutex<Option<ServedBy>>>);

/// A call that waits for its task's response. If it is dropped at its deadline, that counts towards the task's ejection.
pub struct AwaitedCall<'a> {
    pub route: &'a Route,
    pub target: &'a Target,
    pub is_trial: bool,
    pub upload: Option<&'a Progress>,
    pub sent_at: Instant,
    /// None once the task has responded in time.
    pub deadline: Option<Instant>,
}

impl Drop for AwaitedCall<'_> {
    fn drop(&mut self) {
        if deadline::has_passed(self.deadline)
            && self.sent_at.elapsed() >= SUSPICIOUS_WAIT
            && !self.upload.is_some_and(Progress::is_up_to_client)
        {
            self.route.judge(self.target, self.is_trial, true, Instant::now);
        }
    }
}
