//! The engine of one node: containers, images, networks and volumes behind a gRPC socket.
//!
//! [`server::run`] is the entry point of the program; [`proto`] has the messages for clients.

// Unit tests are built without the server, through which they would compile the whole engine again. tests/engine covers it.
#![cfg_attr(test, allow(dead_code, unused_imports))]

mod apparmor;
mod blocking;
mod build;
mod cdi;
mod client_socket;
pub mod config;
mod container;
mod data_format;
mod data_root;
mod definition;
mod dial;
mod disk_limits;
mod engine;
mod error;
mod events;
#[cfg(not(test))]
mod grpc;
mod ids;
mod images;
mod info;
mod init;
pub mod lease_command;
pub mod log_level;
mod logs;
mod managed_plugins;
mod migrations;
mod name_locks;
mod network;
mod option_values;
mod plugin;
mod progress;
mod propagation;
pub mod proto;
pub mod relay;
mod runtimes;
#[cfg(not(test))]
pub mod server;
mod shutdown;
mod spawn;
mod start_limiter;
mod stream_socket;
pub mod systemd_unit;
mod user_namespaces;
mod volume;
mod write_file;

pub(crate) use creel_runtime::clock;
pub mod xattr_command;
