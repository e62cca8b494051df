//! What all connections of the process share.

pub mod access_log;
pub mod auth;
pub mod canary;
pub mod ejection;
pub mod health;
pub mod proxy;
pub mod readiness;
pub mod route;
pub mod service;
pub mod sleep;
pub mod standing;
pub mod table;
