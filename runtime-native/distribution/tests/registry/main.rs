//! The registry client against Debian's docker-registry: plain, with TLS, with passwords and tokens, and behind a proxy
//! that misbehaves. All on loopback addresses.

mod auth;
mod document_cache;
mod faults;
mod fuzz;
mod http;
mod hub;
mod images;
mod proxy;
mod refusals;
mod server;
mod speed;
mod tls;
mod token;
mod upload;
