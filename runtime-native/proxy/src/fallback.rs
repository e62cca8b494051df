//! While two versions of a service run, a page of one may load a script that only it has. So a GET or HEAD that one version cannot find
//! is tried once on the other.

use crate::answers::Answer;
use crate::balancer::PickOptions;
use crate::forward::{self, Forwarding};
use crate::hints::Hints;
use crate::proxy::Proxy;
use crate::table::Route;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A version that hangs must not hold up the other one's 404.
const TIMEOUT: Duration = Duration::from_secs(5);
const CODE: [&str; 4] = ["js", "mjs", "css", "wasm"];
const MEDIA: [&str; 12] = [
    "woff", "woff2", "ttf", "otf", "png", "jpg", "jpeg", "gif", "webp", "avif", "svg", "ico",
];

/// An extension of a response: the version of the task that sent it.
#[derive(Clone, Copy)]
pub struct ServedBy(pub u64);

/// What the first attempt did not find.
#[derive(Clone, Copy)]
pub struct Missing {
    pub version: u64,
    pub is_asset: bool,
}

pub fn applies(route: &Route, Forwarding { request, upgrade, .. }: &Forwarding) -> bool {
    route.has_two_versions
        && matches!(*request.method(), Method::GET | Method::HEAD)
        && upgrade.is_none()
        && request.body().progress().is_none()
}

pub async fn forward(
    proxy: &'static Proxy,
    route: &Arc<Route>,
    first: Forwarding,
    hints: Option<&Arc<Hints>>,
) -> Answer {
    let (request, http2) = (forward::copy(&first.request), first.http2);
    let is_code = has_extension(request.uri().path(), &CODE);
    let answer = forward::forward(proxy, route, first, hints).await;
    let served_by = answer.extensions().get().copied();
    let Some(ServedBy(version)) = served_by.filter(|_| is_missing(&answer, is_code)) else {
        return answer;
    };
    let is_asset = is_code || has_extension(request.uri().path(), &MEDIA);
    let mut wish = PickOptions::new(None, 0, Instant::now());
    wish.missing = Some(Missing { version, is_asset });
    let second = Forwarding {
        request,
        wish,
        http2,
        upgrade: None,
    };
    let is_found = |other: &Answer| {
        (other.status().is_success() || other.status() == StatusCode::NOT_MODIFIED)
            && !is_missing(other, is_code)
    };
    let other = timeout(TIMEOUT, forward::forward(proxy, route, second, None)).await;
    other.ok().filter(is_found).unwrap_or(answer)
}

/// The server of a single-page application responds to any unknown path with its index.html.
fn is_missing<B>(response: &Response<B>, is_code: bool) -> bool {
    response.status() == StatusCode::NOT_FOUND || (is_code && is_html(response))
}

/// Whether the response to a second attempt shows that the other version has lost a page, rather than an asset.
pub fn is_page<B>(path: &str, response: &Response<B>) -> bool {
    is_html(response) && !is_asset(path)
}

/// Whether the path is that of a script, a style, an image or the like.
pub fn is_asset(path: &str) -> bool {
    has_extension(path, &CODE) || has_extension(path, &MEDIA)
}

fn is_html<B>(response: &Response<B>) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    response.status() == StatusCode::OK && kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html"))
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, own)| extensions.iter().any(|each| each.eq_ignore_ascii_case(own)))
}
