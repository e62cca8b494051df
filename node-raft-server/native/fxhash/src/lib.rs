//! Replaces the unmaintained `fxhash` (RUSTSEC-2025-0057) with the Rust project's `rustc-hash`, for the one
//! type that raft uses. It only hashes the keys of in-memory maps.

pub use rustc_hash::FxHasher;
