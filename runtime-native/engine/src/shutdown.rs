//! Tells the parts of the engine that it shuts down.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

/// Whether and how the engine shuts down.
#[derive(Default)]
pub struct Shutdown {
    requested: watch::Sender<bool>,
    with_containers: AtomicBool,
}

impl Shutdown {
    /// Asks the engine to shut down.
    pub fn request(&self) {
        self.requested.send_replace(true);
    }

    /// Called before all containers are stopped: none is restarted from then on.
    pub fn include_containers(&self) {
        self.with_containers.store(true, Ordering::Relaxed);
    }

    /// Whether the shutdown includes the containers.
    pub fn includes_containers(&self) -> bool {
        self.with_containers.load(Ordering::Relaxed)
    }

    /// Whether the engine is shutting down.
    pub fn has_begun(&self) -> bool {
        *self.requested.borrow() || self.includes_containers()
    }

    /// Returns when the engine is asked to shut down.
    pub async fn requested(&self) {
        // The sender lives in `self`, so this cannot fail.
        let _ = self.requested.subscribe().wait_for(|requested| *requested).await;
    }
}
