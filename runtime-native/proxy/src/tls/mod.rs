//! Certificates, and TLS with other proxies and with tasks.

pub mod certificate;
pub mod peers;
pub mod tasks;
