//! Deletes in the background what is already out of sight, and what the next start would delete after a crash. Whoever measures or
//! reports free space waits for that first.

use std::sync::{LazyLock, mpsc};
use std::thread;

use creel_failure::OrWarn;

/// With more deletions pending, callers wait.
const MAX_PENDING: usize = 16;

type Garbage = Box<dyn Send>;

static QUEUE: LazyLock<mpsc::SyncSender<Garbage>> = LazyLock::new(|| {
    let (queue, pending) = mpsc::sync_channel::<Garbage>(MAX_PENDING);
    let thread = thread::Builder::new().name("creel-delete".into());
    let started = thread.spawn(move || pending.into_iter().for_each(drop));
    started.or_warn("delete files in the background");
    queue
});

/// Drops `garbage`, which frees its disk space, on another thread.
pub fn delete_in_background(garbage: impl Send + 'static) {
    // Without that thread, the error contains it.
    drop(QUEUE.send(Box::new(garbage)));
}

/// Returns when the deletions that were begun before have ended.
pub fn wait_for_deletions() {
    let (marker, dropped) = mpsc::channel::<()>();
    delete_in_background(marker);
    dropped.into_iter().for_each(drop);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    /// Its deletion lasts until the channel is closed.
    struct Slow(mpsc::Receiver<()>, Arc<AtomicBool>);

    impl Drop for Slow {
        fn drop(&mut self) {
            self.0.iter().for_each(drop);
            self.1.store(true, Ordering::SeqCst);
        }
    }

    #[test]
    fn a_deletion_holds_up_only_those_who_wait_for_it() {
        let (release, held) = mpsc::channel();
        let is_deleted = Arc::new(AtomicBool::new(false));
        delete_in_background(Slow(held, is_deleted.clone()));
        let waiter = thread::spawn(move || {
            wait_for_deletions();
            is_deleted.load(Ordering::SeqCst)
        });
        thread::sleep(std::time::Duration::from_millis(20));
        drop(release);
        assert!(waiter.join().unwrap());
    }
}
