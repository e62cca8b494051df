//! Operations on running containers.

pub mod attach;
pub mod exec;
pub mod exec_store;
pub mod forward_log;
pub mod health;
mod listeners;
mod read_log;
mod stats;
mod top;
