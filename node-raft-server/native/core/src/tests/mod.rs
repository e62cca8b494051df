//! Tests that span several modules of this crate.

mod elections;
mod refused_writes;
mod stepped;
mod storage;
