//! The sizes of headers, buffers and windows.

pub const MAX_HEADER_BYTES: usize = 64 << 10;
pub const MAX_BUFFER_BYTES: usize = 128 << 10;
pub const STREAM_WINDOW: u32 = 256 << 10;
/// So large that streams which are not read cannot hold up those of other clients.
pub const SHARED_WINDOW: u32 = 1 << 30;

/// Of a request or an answer.
pub const MAX_FIELDS: usize = 1000;
