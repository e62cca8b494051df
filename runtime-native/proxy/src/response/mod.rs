//! Responses: their bodies, their compression, and the proxy's own.

pub mod answers;
pub mod call;
pub mod compress;
pub mod compressor;
pub mod download;
