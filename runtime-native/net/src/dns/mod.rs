//! DNS: one server for all sandboxes of the node, with sockets at 127.0.0.11 in each.

mod answer;
mod forward;
mod names;
mod own_names;
pub(crate) mod redirect;
mod resolv_conf;
mod server;
mod sockets;

pub(crate) use names::{Names, SandboxView, Upstream, VisibleNetwork};
pub(crate) use own_names::ServiceAddresses;
pub use resolv_conf::ResolvFile;
pub(crate) use server::{Dns, DnsSockets};
