//! Tests of the engine on the real kernel. Each starts its own engine and uses its socket, as creeld does.

mod batches;
mod build_files;
mod build_sessions;
mod build_steps;
mod builds;
mod errors;
mod host;
mod image;
mod images;
mod interruptions;
mod kills;
mod lease_command;
mod lifecycle;
mod mounts;
mod networks;
mod policies;
mod recovery;
mod requests;
mod shim_signals;
mod stalled_clients;
mod streams;
mod test_engine;
mod transfers;
