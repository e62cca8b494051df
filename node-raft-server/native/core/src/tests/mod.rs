//! Tests that span several modules of this crate.

mod elections;
mod stepped;
mod storage;
