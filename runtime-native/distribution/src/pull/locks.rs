//! Locks for blobs and layers, so that concurrent pulls do not process the same content twice.

use std::collections::HashSet;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use creel_storage::Digest;

use super::cancellation::Cancellation;

/// The interval at which a waiting thread checks whether its pull was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The digests that are being processed.
#[derive(Default)]
pub(crate) struct Locks {
    locked: Mutex<HashSet<Digest>>,
    released: Condvar,
}

impl Locks {
    /// Waits until no other thread processes `digest`. None if the pull is cancelled meanwhile.
    pub(crate) fn lock(self: &Arc<Self>, digest: &Digest, cancellation: &Cancellation) -> Option<Locked> {
        let mut locked = self.locked.lock().unwrap_or_else(PoisonError::into_inner);
        while locked.contains(digest) {
            if cancellation.is_cancelled() {
                return None;
            }
            let waited = self.released.wait_timeout(locked, POLL_INTERVAL);
            locked = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        locked.insert(digest.clone());
        Some(Locked {
            locks: Arc::clone(self),
            digest: digest.clone(),
        })
    }
}

/// Releases the lock when dropped.
pub(crate) struct Locked {
    locks: Arc<Locks>,
    digest: Digest,
}

impl Drop for Locked {
    fn drop(&mut self) {
        let mut locked = self.locks.locked.lock().unwrap_or_else(PoisonError::into_inner);
        locked.remove(&self.digest);
        drop(locked);
        self.locks.released.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_lock_is_exclusive_and_waiting_can_be_cancelled() {
        let (locks, cancellation) = (Arc::new(Locks::default()), Arc::new(Cancellation::default()));
        let digest = Digest::of(b"x");
        let first = locks.lock(&digest, &cancellation).unwrap();
        assert!(locks.lock(&Digest::of(b"y"), &cancellation).is_some());
        let waiting = {
            let (locks, cancellation, digest) = (locks.clone(), cancellation.clone(), digest.clone());
            std::thread::spawn(move || locks.lock(&digest, &cancellation).is_some())
        };
        cancellation.cancel();
        assert!(!waiting.join().unwrap());
        drop(first);
        assert!(locks.lock(&digest, &cancellation).is_some());
    }
}
