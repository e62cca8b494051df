//! The parent process of a container: it holds the container's pipes or terminal, writes its log and records its exit code,
//! whether or not the engine runs. Shims are forked from a zygote.

#[cfg(feature = "client")]
pub mod client;
pub mod guard;
pub mod log;
pub mod protocol;

mod attach;
mod backlog;
mod connection;
mod exit;
mod helper;
mod lock;
mod null;
mod process;
mod server;
mod socket;
mod zygote;

pub(crate) use creel_runtime::clock;
pub use exit::{cleanup, never_ran, read_exit};
pub use zygote::run as run_zygote;
