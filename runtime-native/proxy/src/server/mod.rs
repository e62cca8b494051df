//! Accepts and serves the connections of clients and other proxies.

pub mod accept;
mod batched;
mod http1;
mod http2;
mod tls;
mod upload_window;
mod watch;
