//! Removes the files of runs. If the shim was killed, a process that its helper had just forked may outlive it for a
//! moment and create the container's cgroup again. It ends by itself. So the cgroup of such a run is removed a second
//! time, and the run's directory is kept until then, where a restarted engine finds it.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::blocking::blocking;
use crate::error::EngineError;
use crate::shutdown::Shutdown;
use crate::spawn::spawn;

/// After this time no process of a killed shim is left.
const CLEANUP_DELAY: Duration = Duration::from_secs(1);

/// The state directory and the cgroup of one run of a container.
pub(crate) struct RunFiles {
    pub(crate) state_dir: PathBuf,
    pub(crate) cgroup: String,
}

impl RunFiles {
    /// Removes the files of a run after its cleanup: at once if its shim has recorded the exit, otherwise after another
    /// cleanup.
    pub(crate) fn remove(self, shutdown: &Arc<Shutdown>) {
        if creel_shim::read_exit(&self.state_dir).is_some() {
            return self.remove_dirs();
        }
        let shutdown = shutdown.clone();
        spawn(async move {
            tokio::select! {
                () = tokio::time::sleep(CLEANUP_DELAY) => {}
                // the next engine does it
                () = shutdown.requested() => return,
            }
            let looked = blocking(move || {
                creel_shim::cleanup(&self.state_dir, &self.cgroup)
                    .map_err(|e| EngineError::io(format_args!("remove {}", self.cgroup), e))?;
                self.remove_dirs();
                Ok(())
            });
            if let Err(error) = looked.await {
                tracing::warn!(%error, "cleaning up after a killed shim failed");
            }
        });
    }

    /// Removes the run's directory, and the container's if it is empty then.
    fn remove_dirs(&self) {
        // The shim may have removed the first, and a new run may use the second.
        let _ = creel_runtime::remove_state_dir(&self.state_dir);
        let _ = self.state_dir.parent().map(fs::remove_dir);
    }
}
