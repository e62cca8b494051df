//! How a task answers while its service is on probation. The leader judges by these counts. Until its verdict arrives, a new task that
//! fails or is silent rests, so that the damage does not grow with the number of visitors.

use crate::lock;
use serde_json::{Value, json};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// An error adds this to a task's debt, and a good answer takes 1 away.
const ERROR_DEBT: u32 = 10;
const DEBT_TO_REST: u32 = 25;
/// It doubles with each further error.
const FIRST_REST: Duration = Duration::from_millis(125);
const MAX_DOUBLINGS: u32 = 5;
/// A task rests while it has requests and has answered none for so long.
const SILENCE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Tally(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    /// Tells one probation from the next; 0: none.
    probation: u64,
    requests: u64,
    errors: u64,
    debt: u32,
    rests_until: Option<Instant>,
    silent_since: Option<Instant>,
}

impl Tally {
    /// Counts from 0 if this is another probation than before.
    pub fn begin(&self, probation: u64) {
        let mut counts = lock(&self.0);
        if counts.probation != probation {
            *counts = Counts {
                probation,
                ..Counts::default()
            };
        }
    }

    /// `is_alone`: the task has no other request.
    pub fn note_request(&self, is_alone: bool, now: Instant) {
        let mut counts = lock(&self.0);
        if is_alone || counts.silent_since.is_none() {
            counts.silent_since = Some(now);
        }
    }

    pub fn note_answer(&self, is_error: bool, now: Instant) {
        let mut counts = lock(&self.0);
        counts.requests += 1;
        counts.silent_since = None;
        if !is_error {
            counts.debt = counts.debt.saturating_sub(1);
            return;
        }
        counts.errors += 1;
        counts.debt = (counts.debt + ERROR_DEBT).min(DEBT_TO_REST + MAX_DOUBLINGS * ERROR_DEBT);
        if let Some(excess) = counts.debt.checked_sub(DEBT_TO_REST) {
            counts.rests_until = Some(now + FIRST_REST * 2u32.pow(excess / ERROR_DEBT));
        }
    }

    pub fn rests(&self, has_requests: bool, now: Instant) -> bool {
        let counts = lock(&self.0);
        counts.rests_until.is_some_and(|until| now < until)
            || (has_requests && counts.silent_since.is_some_and(|since| now >= since + SILENCE))
    }

    /// For creeld; none outside a probation.
    pub fn report(&self, task: &str) -> Option<Value> {
        let counts = lock(&self.0);
        (counts.probation != 0)
            .then(|| json!({ "id": task, "requests": counts.requests, "errors": counts.errors }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_rests_after_many_errors_but_not_after_rare_ones() {
        let (tally, now) = (Tally::default(), Instant::now());
        for request in 0..1000 {
            tally.note_answer(request % 50 == 0, now);
        }
        assert!(!tally.rests(false, now));
        for request in 0..9 {
            tally.note_answer(request % 3 == 0, now);
        }
        assert!(tally.rests(false, now));
        assert!(!tally.rests(false, now + Duration::from_secs(5)));
    }

    #[test]
    fn a_silent_task_rests_until_it_answers() {
        let (tally, now) = (Tally::default(), Instant::now());
        tally.note_request(true, now);
        tally.note_request(false, now + SILENCE / 2);
        assert!(!tally.rests(true, now + SILENCE / 2));
        assert!(tally.rests(true, now + SILENCE));
        tally.note_answer(false, now + SILENCE);
        assert!(!tally.rests(true, now + SILENCE));
    }
}
