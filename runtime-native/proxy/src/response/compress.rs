//! Compresses answers with zstd or gzip. Streams are left alone, and each part of any other answer leaves as soon as it has come.

use crate::protocol::headers::has_token;
use crate::response::answers::Answer;
use crate::response::compressor::{Coding, Compressor};
use hyper::StatusCode;
use hyper::body::Body;
use hyper::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG,
    HeaderName, HeaderValue, TRAILER, VARY,
};

const MIN_BYTES: u64 = 1024;
/// By which programs tell nginx that their answer is a stream.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

fn is_compressible(content_type: &str) -> bool {
    let kind = content_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();
    match kind.split_once('/').unwrap_or_default() {
        (_, name) if name.contains("stream") || name.starts_with("grpc") || name.starts_with("connect") => {
            false
        }
        ("text", _) | ("font", "ttf" | "otf") | ("image", "x-icon" | "vnd.microsoft.icon") => true,
        ("application", "json" | "javascript" | "x-javascript" | "xml" | "wasm" | "yaml") => true,
        (_, name) => name.ends_with("+json") || name.ends_with("+xml"),
    }
}

/// `coding`: None if this client is to get the answer as it is.
pub fn apply(answer: &mut Answer, coding: Option<Coding>) {
    let fields = answer.headers();
    let is_suitable = fields
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.to_str().is_ok_and(is_compressible))
        && ![CONTENT_ENCODING, CONTENT_RANGE, TRAILER]
            .iter()
            .any(|name| fields.contains_key(name))
        && !has_token(fields, CACHE_CONTROL, "no-transform")
        && !has_token(fields, BUFFERING, "no")
        && answer.status() != StatusCode::PARTIAL_CONTENT;
    if !is_suitable {
        return;
    }
    if !has_token(fields, VARY, "accept-encoding") {
        answer
            .headers_mut()
            .append(VARY, HeaderValue::from_static("accept-encoding"));
    }
    let body = answer.body();
    let is_small = body.is_end_stream() || body.size_hint().upper().is_some_and(|bytes| bytes < MIN_BYTES);
    let Some((coding, compressor)) = coding
        .filter(|_| !is_small)
        .and_then(|it| Some((it, Compressor::new(it)?)))
    else {
        return;
    };
    answer.body_mut().compressor = Some(Box::new(compressor));
    let fields = answer.headers_mut();
    fields.insert(CONTENT_ENCODING, HeaderValue::from_static(coding.name()));
    fields.remove(CONTENT_LENGTH);
    fields.remove(ACCEPT_RANGES);
    let strong = fields
        .get(ETAG)
        .map(HeaderValue::as_bytes)
        .filter(|tag| !tag.starts_with(b"W/"));
    if let Some(Ok(weak)) = strong.map(|tag| HeaderValue::from_bytes(&[b"W/", tag].concat())) {
        fields.insert(ETAG, weak);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_and_compressed_formats_are_not_compressible() {
        for kind in ["text/html; charset=utf-8", "image/svg+xml", "application/ld+json"] {
            assert!(is_compressible(kind), "{kind}");
        }
        for kind in [
            "text/event-stream",
            "application/x-ndjson",
            "application/grpc-web+json",
            "image/png",
            "",
        ] {
            assert!(!is_compressible(kind), "{kind}");
        }
    }
}
