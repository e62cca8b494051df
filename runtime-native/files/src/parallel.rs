//! Spreads work on files over several threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::error::Result;

/// More threads would mostly wait for the disk.
const MAX_THREADS: usize = 8;
/// The fewest small files for which a thread is worth starting.
pub(crate) const FILES_PER_THREAD: usize = 32;

/// Runs the jobs on at most `useful` threads, each with its own state `S`, until one fails. The results are in any order.
pub(crate) fn run_all<J: Sync, S: Default, T: Send>(
    jobs: &[J],
    useful: usize,
    run: impl Fn(&J, &mut S) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let next = AtomicUsize::new(0);
    let work = || -> Result<Vec<T>> {
        let mut done = Vec::new();
        let mut state = S::default();
        while let Some(job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
            done.push(run(job, &mut state).inspect_err(|_| {
                // The other threads need not go on.
                next.store(jobs.len(), Ordering::Relaxed);
            })?);
        }
        Ok(done)
    };
    let useful = useful.min(jobs.len()).min(MAX_THREADS);
    if useful <= 1 {
        return work();
    }
    let count = useful.min(thread::available_parallelism().map_or(1, usize::from));
    thread::scope(|scope| {
        let threads: Vec<_> = (1..count).map(|_| scope.spawn(work)).collect();
        let mut done = work()?;
        for thread in threads {
            match thread.join() {
                Ok(more) => done.extend(more?),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        Ok(done)
    })
}
