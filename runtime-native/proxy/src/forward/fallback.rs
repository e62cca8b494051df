//! While two versions of a service run, a page of one may load a script that only it has. So a GET or HEAD that one version cannot find
//! is tried once on the other.

use crate::forward::balancer::{Missing, PickOptions};
use crate::forward::send::{self, Forwarding};
use crate::protocol::assets::{is_asset, is_code, is_html};
use crate::protocol::hints::Hints;
use crate::response::answers::Answer;
use crate::state::proxy::Proxy;
use crate::state::route::Route;
use hyper::{Method, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A version that hangs must not hold up the other one's 404.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The route for a second attempt, if the request may get one. `other` is the version that the visitor of a canary's service does not
/// get. It only supplies assets, for a page that was loaded before the share was raised, or through a CDN.
pub fn route_for<'a>(
    route: &'a Arc<Route>,
    other: Option<&'a Arc<Route>>,
    Forwarding { request, upgrade, .. }: &Forwarding,
) -> Option<&'a Arc<Route>> {
    let other = other.filter(|_| is_asset(request.uri().path()));
    other.or(route.has_two_versions.then_some(route)).filter(|_| {
        matches!(*request.method(), Method::GET | Method::HEAD)
            && upgrade.is_none()
            && request.body().progress().is_none()
    })
}

pub async fn forward(
    proxy: &'static Proxy,
    route: &Arc<Route>,
    second_route: &Arc<Route>,
    first: Forwarding,
    hints: Option<&Arc<Hints>>,
) -> Answer {
    let (request, http2) = (send::copy(&first.request), first.http2);
    let is_code = is_code(request.uri().path());
    let answer = send::forward(proxy, route, first, hints).await;
    let version = answer.body().served_by.as_ref().map(|it| it.version);
    let Some(version) = version.filter(|_| is_missing(&answer, is_code)) else {
        return answer;
    };
    let is_asset = is_asset(request.uri().path());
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
    let other = timeout(TIMEOUT, send::forward(proxy, second_route, second, None)).await;
    other.ok().filter(is_found).unwrap_or(answer)
}

/// The server of a single-page application responds to any unknown path with its index.html.
fn is_missing<B>(response: &Response<B>, is_code: bool) -> bool {
    response.status() == StatusCode::NOT_FOUND || (is_code && is_html(response))
}
