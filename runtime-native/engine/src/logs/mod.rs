//! The logs of containers: their options, reading them from the end or the beginning, once or following, and forwarding
//! them to other programs.

pub mod driver;
mod entry;
mod files;
pub mod forward;
mod json;
pub mod options;
mod reader;
mod tag;
mod watch;

pub use entry::Selection;
pub use reader::{CopyUntil, Source, copy_log};
