//! Containers under real shims.

mod common;
mod concurrency;
mod confinement;
mod lease;
mod lifecycle;
mod runc_comparison;
mod streams;
