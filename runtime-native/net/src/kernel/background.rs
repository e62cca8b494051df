//! Threads that end with their owner.

use std::io;
use std::thread::{Builder, JoinHandle};

/// A thread that is stopped and joined when this is dropped.
pub(crate) struct BackgroundThread(Option<(Box<dyn Send + Sync>, JoinHandle<()>)>);

impl BackgroundThread {
    /// `run` must return once `stop`, such as one end of a channel, is dropped.
    pub(crate) fn spawn(
        name: &str,
        stop: impl Send + Sync + 'static,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<Self> {
        let thread = Builder::new().name(name.into()).spawn(run)?;
        Ok(Self(Some((Box::new(stop), thread))))
    }
}

impl Drop for BackgroundThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
