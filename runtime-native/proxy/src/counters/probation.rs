//! Counts the responses of a task, by which the leader judges a new version.
//!
//! A read that a new task fails is repeated on the old version. A write cannot be repeated, so after several failures some writes are
//! diverted to the old version instead. That limits the damage, and shows whether the old version fails too.

use crate::lock;
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A failed write adds this to a task's debt, and a successful one subtracts 1.
const ERROR_DEBT: u32 = 10;
const DEBT_TO_DIVERT: u32 = 25;
/// The number of writes that a failure diverts. It doubles with each further failure.
const FIRST_DIVERTED: u32 = 2;
const MAX_DOUBLINGS: u32 = 3;
/// A task hangs if it has taken this many writes, and has responded to nothing for this long.
const UNANSWERED_WRITES: u32 = 3;
const SILENCE: Duration = Duration::from_secs(1);
/// The history is halved at this size, so that an outage is forgotten.
const HISTORY_REQUESTS: u64 = 10_000;
const MAX_PATH_CHARS: usize = 200;

#[derive(Default)]
pub struct Tally(Mutex<State>);

#[derive(Default)]
struct State {
    /// Tells one probation from the next; 0: none.
    probation: u64,
    /// Since `probation` changed.
    current: Counts,
    /// The recent responses, and a copy from when `probation` changed.
    history: Counts,
    before: Counts,
    removed_page: Option<String>,
    debt: u32,
    to_divert: u32,
    /// The time of the first write since the last response, and the number of such writes.
    unanswered: Option<(Instant, u32)>,
}

/// `Visits` in probation.proto.
#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    requests: u64,
    errors: u64,
    writes: u64,
    write_errors: u64,
}

impl Counts {
    fn add(&mut self, is_write: bool, is_error: bool) {
        self.requests += 1;
        self.errors += u64::from(is_error);
        self.writes += u64::from(is_write);
        self.write_errors += u64::from(is_write && is_error);
    }

    fn halve(&mut self) {
        self.requests /= 2;
        self.errors /= 2;
        self.writes /= 2;
        self.write_errors /= 2;
    }
}

impl Tally {
    /// Counts from 0 if this is another probation than before.
    pub fn begin(&self, probation: u64) {
        let mut state = lock(&self.0);
        if state.probation != probation {
            *state = State {
                probation,
                history: state.history,
                before: state.history,
                ..State::default()
            };
        }
    }

    /// Whether the old version should get this write. `is_alone`: the task has no other request.
    pub fn diverts_write(&self, is_alone: bool, now: Instant) -> bool {
        let mut state = lock(&self.0);
        if state.to_divert > 0 {
            state.to_divert -= 1;
            return true;
        }
        let (since, writes) = state.unanswered.filter(|_| !is_alone).unwrap_or((now, 0));
        state.unanswered = Some((since, writes.saturating_add(1)));
        writes >= UNANSWERED_WRITES && now >= since + SILENCE
    }

    /// A response has begun whose outcome is known only at its end.
    pub fn note_stream(&self) {
        lock(&self.0).unanswered = None;
    }

    pub fn note_answer(&self, is_write: bool, is_error: bool) {
        let mut state = lock(&self.0);
        state.current.add(is_write, is_error);
        state.history.add(is_write, is_error);
        if state.history.requests >= HISTORY_REQUESTS {
            state.history.halve();
        }
        state.unanswered = None;
        if is_write && is_error {
            state.debt = (state.debt + ERROR_DEBT).min(DEBT_TO_DIVERT + MAX_DOUBLINGS * ERROR_DEBT);
            let excess = state.debt.checked_sub(DEBT_TO_DIVERT);
            state.to_divert = excess.map_or(0, |excess| FIRST_DIVERTED << (excess / ERROR_DEBT));
        } else if is_write {
            state.debt = state.debt.saturating_sub(1);
        }
    }

    /// This task has served a page that the other version lacks.
    pub fn note_removed_page(&self, path: &str) {
        lock(&self.0)
            .removed_page
            .get_or_insert_with(|| path.chars().take(MAX_PATH_CHARS).collect());
    }

    /// For creeld; none outside a probation.
    pub fn report(&self, task: &str) -> Option<Value> {
        let state = lock(&self.0);
        (state.probation != 0).then(|| {
            let mut report = json!(state.current);
            report["id"] = json!(task);
            report["before"] = json!(state.before);
            if let Some(path) = &state.removed_page {
                report["removedPage"] = json!(path);
            }
            report
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn diverted_of_1000(is_write: bool, fails_every: u32) -> usize {
        let (tally, now, mut sent) = (Tally::default(), Instant::now(), 0_u32);
        let mut is_diverted = || {
            let is_diverted = tally.diverts_write(true, now);
            if !is_diverted {
                sent += 1;
                tally.note_answer(is_write, sent.is_multiple_of(fails_every));
            }
            is_diverted
        };
        (0..1000).filter(|_| is_diverted()).count()
    }

    #[test]
    fn only_frequent_failures_of_writes_divert_writes() {
        assert_eq!(diverted_of_1000(true, 50), 0);
        assert_eq!(diverted_of_1000(false, 1), 0);
        assert!((700..950).contains(&diverted_of_1000(true, 3)));
    }

    #[test]
    fn a_task_that_hangs_gets_no_writes_until_it_responds() {
        let (tally, now) = (Tally::default(), Instant::now());
        for seconds in 0..UNANSWERED_WRITES {
            assert!(!tally.diverts_write(false, now + SILENCE * seconds));
        }
        let later = now + SILENCE * UNANSWERED_WRITES;
        assert!(tally.diverts_write(false, later));
        tally.note_answer(false, false);
        assert!(!tally.diverts_write(false, later));
    }

    #[test]
    fn responses_before_a_probation_are_counted_separately() {
        let tally = Tally::default();
        tally.note_answer(true, true);
        tally.begin(1);
        tally.note_answer(false, false);
        let report = tally.report("task").unwrap();
        assert_eq!([&report["requests"], &report["errors"]], [1, 0]);
        assert_eq!(report["before"]["writeErrors"], 1);
    }
}
