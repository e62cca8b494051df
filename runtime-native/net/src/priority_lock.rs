//! A mutex whose bulk users let all others go first.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// [`lock`](Self::lock) waits for at most two users of [`lock_last`](Self::lock_last), however many there are.
pub(crate) struct PriorityLock<T> {
    value: Mutex<T>,
    /// Held by whoever waits for the value with priority.
    gate: Mutex<()>,
    /// Held by the one user without priority who may wait at the gate or for the value.
    queue: Mutex<()>,
}

impl<T> PriorityLock<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            value: Mutex::new(value),
            gate: Mutex::default(),
            queue: Mutex::default(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        let _gate = lock(&self.gate);
        lock(&self.value)
    }

    pub(crate) fn lock_last(&self) -> MutexGuard<'_, T> {
        let _queue = lock(&self.queue);
        drop(lock(&self.gate));
        lock(&self.value)
    }
}

/// Locks a mutex, also after a panic of another thread.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_update_goes_before_the_next_step_of_a_batch() {
        let steps = PriorityLock::new(Vec::new());
        std::thread::scope(|scope| {
            let mut first = steps.lock_last();
            scope.spawn(|| steps.lock().push("update"));
            while steps.gate.try_lock().is_ok() {
                std::thread::yield_now();
            }
            first.push("start");
            drop(first);
            steps.lock_last().push("start");
        });
        assert_eq!(*steps.lock(), ["start", "update", "start"]);
    }
}
