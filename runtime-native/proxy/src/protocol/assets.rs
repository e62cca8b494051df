//! Tells pages from static files.

use hyper::header::CONTENT_TYPE;
use hyper::{Response, StatusCode};

const CODE: [&str; 4] = ["js", "mjs", "css", "wasm"];

const MEDIA: [&str; 12] = [
    "woff", "woff2", "ttf", "otf", "png", "jpg", "jpeg", "gif", "webp", "avif", "svg", "ico",
];

/// Whether the response to a second attempt shows that the other version has lost a page, rather than an asset.
pub fn is_page<B>(path: &str, response: &Response<B>) -> bool {
    is_html(response) && !is_asset(path)
}

/// Whether the path is that of a script, a style, an image or the like.
pub fn is_asset(path: &str) -> bool {
    is_code(path) || has_extension(path, &MEDIA)
}

/// Whether the path is that of a script or a style.
pub fn is_code(path: &str) -> bool {
    has_extension(path, &CODE)
}

pub fn is_html<B>(response: &Response<B>) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    response.status() == StatusCode::OK && kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html"))
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, own)| extensions.iter().any(|each| each.eq_ignore_ascii_case(own)))
}
