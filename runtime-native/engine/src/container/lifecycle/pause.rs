//! Pauses and resumes containers.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use creel_failure::OrWarn;

use crate::container::errors::shim_error;
use crate::container::record::Status;
use crate::container::{Container, Containers};
use crate::error::Result;

impl Containers {
    /// Freezes a container's processes.
    pub async fn pause(&self, reference: &str) -> Result<()> {
        self.freeze(reference, false).await.map(drop)
    }

    /// Freezes a container's processes, and resumes them after `limit` unless the caller has done so.
    pub async fn pause_for(self: Arc<Self>, reference: &str, limit: Duration) -> Result<()> {
        let container = self.index.find(reference)?;
        let pause = self.freeze(&container.id, true).await?;
        let container = Arc::downgrade(&container);
        tokio::spawn(async move {
            tokio::time::sleep(limit).await;
            let Some(container) = container.upgrade() else {
                return;
            };
            let _operation = container.operation.lock().await;
            if container.status() == Status::Paused && container.pauses.load(Ordering::Relaxed) == pause {
                self.thaw(&container).await.or_warn("resume a container");
            }
        });
        Ok(())
    }

    /// Freezes a container's processes, and returns the number of this pause. An engine that restarts ends a temporary one.
    pub(crate) async fn freeze(&self, reference: &str, is_temporary: bool) -> Result<u64> {
        let container = self.index.find(reference)?;
        let _operation = container.operation.lock().await;
        let shim = self.shim_in(&container, Status::Running)?;
        shim.pause().await.map_err(shim_error)?;
        let noted = container.update(|state| {
            state.status = Status::Paused;
            state.paused_to_commit = is_temporary;
        });
        if let Err(error) = noted {
            shim.resume().await.or_warn("resume a container");
            container
                .update(|state| state.status = Status::Running)
                .or_warn("save a container's state");
            return Err(error);
        }
        self.emit_container(&container, "pause", []);
        Ok(container.pauses.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Resumes a container's processes.
    pub async fn unpause(&self, reference: &str) -> Result<()> {
        let container = self.index.find(reference)?;
        let _operation = container.operation.lock().await;
        self.thaw(&container).await
    }

    async fn thaw(&self, container: &Container) -> Result<()> {
        let shim = self.shim_in(container, Status::Paused)?;
        shim.resume().await.map_err(shim_error)?;
        container.update(|state| state.status = Status::Running)?;
        self.emit_container(container, "unpause", []);
        Ok(())
    }
}
