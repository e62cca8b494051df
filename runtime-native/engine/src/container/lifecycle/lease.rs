//! Passes failover leases to the shims, which enforce them.

use creel_shim::client::ShimError;
use creel_shim::protocol::{FailureKind, Lease};

use crate::blocking::blocking;
use crate::container::handle::LastLease;
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::proto::SetLeaseRequest;

impl Containers {
    /// Sets or removes the lease of a container's process, and of its next starts by this engine.
    pub async fn set_lease(&self, request: &SetLeaseRequest) -> Result<()> {
        let container = self.index.find(&request.id)?;
        let lease = request.term.map(|term| Lease {
            stop_at: term.stop_at,
            kill_at: term.kill_at,
            stop_signal: container.definition().merged.stop_signal,
        });
        // Not the operation lock: a stop holds that for its whole grace period.
        let mut current = container.lease.lock().await;
        if request.sent_at < current.sent_at {
            return Err(EngineError::conflict("a later lease has been set"));
        }
        (current.sent_at, current.lease) = (request.sent_at, lease);
        let is_busy = container.operation.try_lock().is_err();
        let Some(shim) = container.shim() else {
            return match is_busy {
                true => Err(EngineError::conflict("the container is starting")),
                false => Ok(()),
            };
        };
        match shim.set_lease(lease).await {
            Ok(()) => {
                self.guard_lease(&container, &current).await;
                Ok(())
            }
            Err(ShimError::Gone(Some(_))) => Ok(()),
            Err(ShimError::Failed(failure)) if failure.kind == FailureKind::Invalid => match lease {
                None => Ok(()),
                Some(_) => Err(EngineError::conflict(
                    "its container was started by an older release: restart the service",
                )),
            },
            Err(error) => Err(EngineError::conflict(error.to_string())),
        }
    }

    /// Starts the process that kills a leased container when its shim dies. After a failure, the next renewal tries again.
    /// The lock on the lease prevents a second guard.
    pub(super) async fn guard_lease(&self, container: &Container, locked: &LastLease) {
        if locked.lease.is_none() {
            return;
        }
        let (program, paths) = (self.zygote.program().to_owned(), self.runtime_paths(container));
        let started = blocking(move || {
            creel_shim::guard::ensure(&program, &paths.state_dir, &paths.cgroup)
                .map_err(|e| EngineError::io("start the lease guard", e))
        });
        if let Err(error) = started.await {
            tracing::warn!(container = container.id, %error, "the container would outlive a killed shim until an engine runs");
        }
    }
}

impl Container {
    pub(super) async fn is_leased(&self) -> bool {
        self.lease.lock().await.lease.is_some()
    }

    /// The lease for a new process; an error if it has expired.
    pub(super) async fn lease_for_start(&self) -> Result<Option<Lease>> {
        match self.lease.lock().await.lease {
            Some(lease) if Lease::now() >= lease.stop_at => Err(EngineError::conflict(
                "the container's failover lease has expired",
            )),
            lease => Ok(lease),
        }
    }
}
