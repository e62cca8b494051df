//! Limits the DNS server's sockets, so that one sandbox cannot use up those of the others.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The most sockets of one quota.
pub(super) const MAX_SOCKETS: usize = 1024;
/// So many of them are its own. The others come from the node's pool.
const RESERVED: usize = 128;
const POOL_SIZE: usize = 4096;
const MAX_WAIT: Duration = Duration::from_secs(4);

/// The sockets that all sandboxes share.
pub(super) struct SocketPool(Arc<Semaphore>);

/// The sockets of one sandbox for one purpose.
pub(super) struct Quota {
    limit: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
    pool: Arc<Semaphore>,
}

/// The right to one socket.
pub(super) struct Permit {
    _held: [OwnedSemaphorePermit; 2],
}

impl SocketPool {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(POOL_SIZE)))
    }

    pub(super) fn quota(&self) -> Quota {
        Quota {
            limit: Arc::new(Semaphore::new(MAX_SOCKETS)),
            reserved: Arc::new(Semaphore::new(RESERVED)),
            pool: self.0.clone(),
        }
    }
}

impl Quota {
    /// Waits a few seconds for a socket.
    pub(super) async fn acquire(&self) -> Option<Permit> {
        let both = async {
            let counted = self.limit.clone().acquire_owned().await.ok()?;
            let socket = tokio::select! {
                biased;
                own = self.reserved.clone().acquire_owned() => own,
                shared = self.pool.clone().acquire_owned() => shared,
            };
            Some(Permit {
                _held: [counted, socket.ok()?],
            })
        };
        timeout(MAX_WAIT, both).await.ok()?
    }

    /// A socket that a query can do without: none once half of the quota or of the pool is in use.
    pub(super) fn spare(&self) -> Option<Permit> {
        let take = |from: &Arc<Semaphore>, size: usize| {
            (from.available_permits() > size / 2).then(|| from.clone().try_acquire_owned().ok())?
        };
        Some(Permit {
            _held: [take(&self.limit, MAX_SOCKETS)?, take(&self.pool, POOL_SIZE)?],
        })
    }
}
