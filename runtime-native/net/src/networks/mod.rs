//! Bridges and overlays, with their peers and load balancers.

pub(crate) mod balancing;
pub(crate) mod network;
pub(crate) mod overlay;
pub(crate) mod spec;
