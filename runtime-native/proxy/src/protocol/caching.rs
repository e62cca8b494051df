//! Keeps responses out of shared caches, such as a CDN's.

use crate::protocol::headers::{has_token, remove_where, tokens};
use hyper::header::{CACHE_CONTROL, HeaderMap, HeaderValue};

/// Whether the response says that its URL never has another content.
pub fn is_immutable(fields: &HeaderMap) -> bool {
    has_token(fields, CACHE_CONTROL, "immutable")
}

/// What browsers may cache stays the same.
pub fn make_private(fields: &mut HeaderMap) {
    // These override `Cache-Control` in the caches that know them.
    remove_where(fields, |name| {
        name.ends_with("cdn-cache-control")
            || matches!(name, "surrogate-control" | "edge-control" | "x-accel-expires")
    });
    let is_kept = |directive: &&[u8]| {
        let directive = directive.to_ascii_lowercase();
        !(matches!(&directive[..], b"" | b"public" | b"private") || directive.starts_with(b"s-maxage"))
    };
    let mut directives = vec![&b"private"[..]];
    directives.extend(tokens(fields, CACHE_CONTROL).filter(is_kept));
    if let Ok(value) = HeaderValue::from_bytes(&directives.join(&b", "[..])) {
        fields.insert(CACHE_CONTROL, value);
    }
}
