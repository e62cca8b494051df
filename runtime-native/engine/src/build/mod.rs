//! Builds: executes the steps that the builder (`builder/`, in TypeScript) decides on, and keeps their results as the
//! build cache.

mod cache;
mod client_mounts;
mod container;
mod export;
mod fetch;
mod handle;
mod kept;
mod limit;
mod list;
mod mount_points;
mod mounts;
mod pipe;
mod prune;
mod receive;
mod registry;
mod reply;
mod run;
mod session;
mod write;

pub use registry::Builds;
