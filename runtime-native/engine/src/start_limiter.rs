//! Gives starts priority: while many containers start at once, the cleanup of exited ones waits, and removals take turns.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// From this many starts in progress on, cleanups wait. Fewer leave enough processor time.
const BUSY_THRESHOLD: usize = 8;
/// Enough to keep a core busy while some of them wait for the kernel. More would only make a start wait for the CPU.
const REMOVALS_PER_CORE: usize = 4;
/// The longest that a cleanup or removal waits.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Counts the creations and starts in progress.
pub struct StartLimiter {
    count: watch::Sender<usize>,
    removals: Semaphore,
}

impl Default for StartLimiter {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            count: watch::Sender::default(),
            removals: Semaphore::new(REMOVALS_PER_CORE * cores),
        }
    }
}

/// A creation or start in progress, until it is dropped.
pub struct StartGuard<'a>(&'a StartLimiter);

impl StartLimiter {
    pub fn begin(&self) -> StartGuard<'_> {
        self.change(|count| *count += 1);
        StartGuard(self)
    }

    /// Returns when no start is in progress, or after the timeout.
    pub async fn wait_idle(&self, limit: Duration) {
        let mut count = self.count.subscribe();
        let _ = tokio::time::timeout(limit, count.wait_for(|count| *count == 0)).await;
    }

    /// Returns when not many starts are in progress any more, or after a limit.
    pub async fn wait_while_busy(&self) {
        if *self.count.borrow() >= BUSY_THRESHOLD {
            self.wait_idle(TIMEOUT).await;
        }
    }

    /// A removal's turn. After the timeout it proceeds without one, so that stuck removals cannot block the others.
    pub async fn removal_turn(&self) -> Option<SemaphorePermit<'_>> {
        tokio::time::timeout(TIMEOUT, self.removals.acquire())
            .await
            .ok()?
            .ok()
    }

    /// Wakes those who wait only when nothing is in progress any more.
    fn change(&self, change: impl FnOnce(&mut usize)) {
        self.count.send_if_modified(|count| {
            change(count);
            *count == 0
        });
    }
}

impl Drop for StartGuard<'_> {
    fn drop(&mut self) {
        self.0.change(|count| *count -= 1);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Waker};

    use super::*;

    fn is_over(end: Pin<&mut impl Future>) -> bool {
        end.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[tokio::test]
    async fn concurrent_removals_are_limited_and_waiting_times_out() {
        let starts = StartLimiter::default();
        let mut turns = Vec::new();
        for _ in 0..starts.removals.available_permits() {
            turns.push(starts.removal_turn().await.unwrap());
        }
        assert!(starts.removal_turn().await.is_none());

        let mut next = pin!(starts.removal_turn());
        assert!(!is_over(next.as_mut()));
        turns.pop();
        assert!(next.await.is_some());
    }

    #[tokio::test]
    async fn a_cleanup_waits_for_many_starts_up_to_a_limit() {
        let starts = StartLimiter::default();
        let mut burst: Vec<_> = (1..BUSY_THRESHOLD).map(|_| starts.begin()).collect();
        assert!(
            is_over(pin!(starts.wait_while_busy())),
            "few starts delay no cleanup"
        );

        burst.push(starts.begin());
        let mut end = pin!(starts.wait_while_busy());
        assert!(!is_over(end.as_mut()), "many starts do");
        burst.truncate(1);
        assert!(!is_over(end.as_mut()), "until the last one is done");
        burst.clear();
        assert!(is_over(end), "no start is left");

        burst.extend((0..BUSY_THRESHOLD).map(|_| starts.begin()));
        starts.wait_while_busy().await;
    }
}
