//! Prepares network namespaces in advance, so that starting a container does not wait for the kernel to create one.

use crate::sandboxes::sandbox::PreparedNetns;
use crate::types::error::{Context, Result};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The delay before the next namespace is prepared, so that the container that took the last one can start
/// undisturbed.
const PAUSE: Duration = Duration::from_millis(20);

/// Holds one prepared namespace, which is replaced after it was taken.
pub(crate) struct NetnsPool(Mutex<Receiver<PreparedNetns>>);

impl NetnsPool {
    /// Starts the thread that prepares namespaces, in the caller's namespace.
    pub(crate) fn start() -> Result<Self> {
        let (ready, taken) = sync_channel(0);
        // The thread ends with the pool, or after an error. Then `take` prepares namespaces itself and returns the
        // error.
        let prepare = move || {
            while PreparedNetns::make(None).is_ok_and(|prepared| ready.send(prepared).is_ok()) {
                thread::sleep(PAUSE);
            }
        };
        thread::Builder::new()
            .name("creel-netns".into())
            .spawn(prepare)
            .context(|| "start a thread".into())?;
        Ok(Self(Mutex::new(taken)))
    }

    /// Takes the prepared namespace, or prepares one now.
    pub(crate) fn take(&self) -> Result<PreparedNetns> {
        let ready = self.0.lock().unwrap_or_else(PoisonError::into_inner).try_recv();
        ready.or_else(|_| PreparedNetns::make(None))
    }
}
