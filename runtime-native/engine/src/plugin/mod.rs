//! Docker's plugins. [`PluginAccess`] lets the other parts find and call them.

mod answer;
mod client;
mod directory;
mod dirs;
mod leases;
mod legacy;
pub mod store;

use std::path::Path;
use std::sync::Arc;

use crate::error::Result;

pub use answer::Answer;
pub use client::{CallError, Client, Timeouts};
pub use directory::Directory;
pub use dirs::PluginDirs;
pub use leases::{Held, Leases};
pub use store::PluginStore;

/// The kinds of plugins that the engine uses itself.
pub mod kind {
    pub const VOLUME: &str = "volumedriver";
    pub const LOG: &str = "logdriver";
    pub const NETWORK: &str = "networkdriver";
    pub const IPAM: &str = "ipamdriver";
}

/// The plugins that can be called, and what they keep for this node.
#[derive(Clone)]
pub struct PluginAccess {
    pub directory: Arc<Directory>,
    pub leases: Arc<Leases>,
}

impl PluginAccess {
    /// Calls no plugin yet.
    pub fn open(data_root: &Path, store: Arc<PluginStore>) -> Result<Self> {
        let directory = Arc::new(Directory::new(store));
        let leases = Arc::new(Leases::open(data_root.join("plugin-leases"), directory.clone())?);
        Ok(Self { directory, leases })
    }
}
