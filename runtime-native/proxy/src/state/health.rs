//! What a route remembers of its tasks' responses, for ejection.

use crate::lock;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::time::Duration;
use tokio::time::Instant;

/// It doubles with each further ejection and each failed trial.
pub(super) const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// A task that has been back for this long starts with the first pause again.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(300);

/// What a route keeps for all its tasks.
#[derive(Default)]
pub struct Ejections {
    /// The number of streaks of errors that have begun. It serves as a clock.
    pub(super) streaks: AtomicU64,
    /// Held while a task is ejected, so that two threads do not exceed the limit together.
    pub(super) deciding: Mutex<()>,
}

/// How a task has responded to the requests of one route.
#[derive(Default)]
pub struct Health {
    /// The number of its present streak of errors; 0 if its last response was a success.
    pub(super) streak: AtomicU64,
    /// The errors of that streak that came while a peer succeeded.
    pub(super) errors: AtomicU32,
    /// `Ejections::streaks` at its last success.
    pub(super) succeeded_at: AtomicU64,
    is_ejected: AtomicBool,
    pub(super) pause: Mutex<Option<Pause>>,
}

#[derive(Clone, Copy)]
pub(super) struct Pause {
    length: Duration,
    /// Or when the task came back.
    pub(super) end: Instant,
}

impl Health {
    pub fn is_ejected(&self) -> bool {
        self.is_ejected.load(Relaxed)
    }

    /// Whether the caller may send an ejected task one request. If that has no outcome, the next follows after the same pause.
    pub fn claim_trial(&self, now: Instant) -> bool {
        let mut pause = lock(&self.pause);
        let over = pause.as_mut().filter(|pause| pause.end <= now);
        over.map(|pause| pause.end = now + pause.length).is_some()
    }

    /// For creeld. Without requests there is no trial, so an ejection that is long overdue says nothing about the task.
    pub fn is_reported(&self, now: Instant) -> bool {
        self.is_ejected() && lock(&self.pause).is_some_and(|pause| now < pause.end + pause.length)
    }

    pub(super) fn eject(&self, now: Instant) {
        let mut pause = lock(&self.pause);
        let recent = pause.filter(|pause| self.is_ejected() || now < pause.end + MAX_PAUSE);
        let length = recent.map_or(FIRST_PAUSE, |pause| (pause.length * 2).min(MAX_PAUSE));
        *pause = Some(Pause {
            length,
            end: now + length,
        });
        self.is_ejected.store(true, Relaxed);
    }

    pub(super) fn restore(&self, now: Instant) {
        if let Some(pause) = &mut *lock(&self.pause) {
            pause.end = now;
        }
        self.streak.store(0, Relaxed);
        self.is_ejected.store(false, Relaxed);
    }
}
