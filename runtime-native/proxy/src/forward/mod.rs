//! Gets a request to a task.

pub mod attempt;
pub mod balancer;
pub mod fallback;
pub mod send;
pub mod session;
