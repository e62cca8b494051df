//! Counts of connections, requests and responses, for limits and for creeld.

pub mod activity;
pub mod clients;
pub mod connections;
pub mod metrics;
pub mod probation;
pub mod window;
