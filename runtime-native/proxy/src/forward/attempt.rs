//! Counts how a task has responded to one request.

use crate::protocol::outcome::Outcome;
use crate::response::call::GrpcCall;
use crate::state::route::Route;
use std::sync::Arc;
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
        let is_error = outcome.is_error();
        if let Some(took) = self.took {
            target.upstream.tally.note_answer(self.is_write, is_error);
            target.upstream.responses.count(outcome.status, is_error, took);
        }
        if self.is_judged {
            route.judge(target, self.is_trial, is_error, Instant::now);
        }
    }
}
