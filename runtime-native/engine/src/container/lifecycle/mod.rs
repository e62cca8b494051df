//! From the creation of a container to its removal.

mod build_step;
pub mod create;
pub mod exit;
mod lease;
pub mod orphans;
mod out_of_memory;
mod pause;
mod pending_start;
mod plugin;
pub mod remove;
pub mod restart;
pub mod restore;
mod reuse;
pub mod start;
pub mod stop;
mod update;
pub mod wait;
