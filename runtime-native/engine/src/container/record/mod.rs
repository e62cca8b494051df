//! The saved records of a container: its definition, which rarely changes, and its state, which is written at each
//! change.

mod dir;
mod state;
mod state_file;

pub use crate::definition::{Definition, MergedConfig};
pub use dir::{ContainerDir, Loaded, removed_definition};
pub use state::{Link, PendingStart, PendingStop, State, Status, UNKNOWN_EXIT_CODE};
