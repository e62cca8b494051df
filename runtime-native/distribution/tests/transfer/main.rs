//! Whole images between stores and Debian's docker-registry, on loopback addresses. Needs root, as unpacking does.

#[allow(dead_code)]
#[path = "../registry/http.rs"]
mod http;
mod node;
mod one_failure;
mod pull;
mod push;
#[allow(dead_code)]
#[path = "../registry/server.rs"]
mod server;
