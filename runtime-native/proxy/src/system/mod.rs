//! The process: its sockets, privileges and threads.

pub mod sandbox;
pub mod sockets;
pub mod workers;
