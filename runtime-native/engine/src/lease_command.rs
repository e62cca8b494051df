//! `creel-engine lease SHIM_DIR [STOP_AT KILL_AT STOP_SIGNAL]` sets or removes a container's failover lease without a running engine.
//!
//! The lease renewer of the previous release may call it during an upgrade, so the arguments must stay compatible.

use std::error::Error;
use std::path::Path;

use creel_runtime::ContainerState;
use creel_shim::client::Shim;
use creel_shim::protocol::Lease;

/// Runs the command with the arguments after its name.
pub fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let (shim_dir, lease) = match arguments {
        [shim_dir] => (shim_dir, None),
        [shim_dir, stop_at, kill_at, stop_signal] => {
            let lease = Lease {
                stop_at: stop_at.parse()?,
                kill_at: kill_at.parse()?,
                stop_signal: stop_signal.parse()?,
            };
            (shim_dir, Some(lease))
        }
        _ => return Err("usage: creel-engine lease SHIM_DIR [STOP_AT KILL_AT STOP_SIGNAL]".into()),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let (shim, state) = Shim::connect(Path::new(shim_dir)).await?;
        // Only an engine ends the pause of a standby copy, so such a container has to fail over.
        if state.status != ContainerState::Running {
            return Err("the container is paused or has exited".into());
        }
        Ok(shim.set_lease(lease).await?)
    })
}
