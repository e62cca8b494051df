//! Sends the log of a container to the receiver that its log driver names.

use std::sync::Arc;

use crate::container::Container;
use crate::container::Containers;
use crate::dial::Address;
use crate::error::{EngineError, ErrorCode, Result};
use crate::logs::forward::{Connection, Destination, Forwarder, Job};
use crate::logs::options;
use crate::plugin::Timeouts;

/// The file in a container's directory with the position up to which its log has been sent.
pub(crate) const RECORD: &str = "log-sent";

impl Containers {
    /// Connects to the receiver of a container that is about to start; none if its driver has no receiver, or connects
    /// later. It is an error if the receiver cannot be reached.
    pub(crate) async fn connect_log(&self, container: &Container) -> Result<Option<Connection>> {
        let Some(destination) = options::destination(&container.definition())? else {
            return Ok(None);
        };
        if destination.connects_later {
            return self.try_plugin(&destination).await;
        }
        match destination.connect(&self.plugins).await {
            Ok(connection) => Ok(Some(connection)),
            Err(error) => {
                let text = format!(
                    "failed to initialize logging driver: cannot connect to {}: {error}",
                    destination.address
                );
                Err(EngineError::new(ErrorCode::ContainerFailed, text))
            }
        }
    }

    /// Connects to a log plugin if it answers soon. Only its refusal is an error, for example of the container's options.
    async fn try_plugin(&self, destination: &Destination) -> Result<Option<Connection>> {
        if !matches!(destination.address, Address::Plugin { .. }) {
            return Ok(None);
        }
        match tokio::time::timeout(Timeouts::QUICK.total, destination.connect(&self.plugins)).await {
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::InvalidInput => Err(EngineError::new(
                ErrorCode::ContainerFailed,
                format!("failed to initialize logging driver: {error}"),
            )),
            connected => Ok(connected.ok().and_then(std::io::Result::ok)),
        }
    }

    /// Sends the container's log in the background, if its driver has a receiver. Continues where an earlier forwarder
    /// ended.
    pub(crate) async fn forward_log(&self, container: &Arc<Container>, connection: Option<Connection>) {
        let definition = container.definition();
        let destination = match options::destination(&definition) {
            Ok(Some(destination)) => destination,
            Ok(None) => return,
            Err(error) => {
                tracing::error!(container = container.id, %error, "the container's log cannot be sent");
                return;
            }
        };
        container.end_forwarder(false).await;
        let job = Job {
            container: container.id.clone(),
            source: options::files(&definition),
            record: container.dir.file(RECORD),
            destination,
            plugins: self.plugins.clone(),
            connection,
            watched: container.watch(),
        };
        container.set_forwarder(Some(Forwarder::start(job)));
    }
}

impl Container {
    /// Ends the forwarding of the log; with `all` once the rest was sent, if the receiver takes it.
    pub(crate) async fn end_forwarder(&self, all: bool) {
        match self.set_forwarder(None) {
            Some(forwarder) if all => forwarder.finish().await,
            Some(forwarder) => forwarder.stop().await,
            None => {}
        }
    }
}
