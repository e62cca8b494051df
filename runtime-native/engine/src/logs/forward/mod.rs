//! Log drivers that send to another program. They read what they send from the container's log on this node, so a receiver
//! that is away or slow never holds up the container.

mod connection;
pub mod fluentd;
pub mod gelf;
mod journald;
mod message;
pub mod plugin;
pub mod syslog;
mod task;

use std::collections::HashMap;
use std::time::Duration;

pub use connection::Connection;
pub use message::{Batch, Encoder, Message, Origin, Partial};
pub use task::{Forwarder, Job};

use super::driver::Driver;
use crate::dial::{Address, Socket};
use crate::error::Result;
use crate::plugin::PluginAccess;

/// Where a driver sends, and how.
pub struct Destination {
    pub address: Address,
    /// Whether a container starts even if the receiver cannot be reached.
    pub connects_later: bool,
    /// How long to wait after the first failed attempt. Later ones wait longer.
    pub retry_wait: Duration,
    /// After how many failed attempts the waiting output is dropped; none: never.
    pub max_retries: Option<u32>,
    /// How long the receiver may take no data before the connection counts as lost.
    pub send_timeout: Duration,
    /// The most output in bytes that is sent at once.
    pub batch: usize,
    pub encoder: Box<dyn Encoder>,
}

impl Destination {
    /// Connects to the receiver.
    pub async fn connect(&self, plugins: &PluginAccess) -> std::io::Result<Connection> {
        match &self.address {
            Address::Plugin { name, info } => {
                Ok(Connection::Plugin(plugin::Pipe::open(plugins, name, info).await?))
            }
            address => Socket::open(address).await.map(Connection::Socket),
        }
    }

    /// A destination with the usual behaviour.
    fn new(address: Address, encoder: impl Encoder + 'static) -> Self {
        Self {
            address,
            connects_later: false,
            retry_wait: Duration::from_millis(500),
            max_retries: None,
            send_timeout: Duration::from_secs(30),
            batch: 64 << 10,
            encoder: Box::new(encoder),
        }
    }
}

/// The destination that a driver's options describe; none if the driver does not forward, or is a plugin.
pub fn destination(
    driver: Driver,
    options: &HashMap<String, String>,
    origin: Origin,
) -> Result<Option<Destination>> {
    Ok(Some(match driver {
        Driver::JsonFile | Driver::Local | Driver::None | Driver::Plugin => return Ok(None),
        Driver::Fluentd => fluentd::destination(options, origin)?,
        Driver::Gelf => gelf::destination(options, origin)?,
        Driver::Journald => journald::destination(origin),
        Driver::Syslog => syslog::destination(options, origin)?,
    }))
}
