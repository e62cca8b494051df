//! The fields that a proxy removes and adds.

use crate::protocol::limits::{MAX_FIELDS, MAX_HEADER_BYTES};
use crate::protocol::outcome;
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, COOKIE, HOST, HeaderMap, HeaderName, HeaderValue, TE, TRANSFER_ENCODING,
    UPGRADE,
};
use hyper::http::request::Parts;
use std::borrow::Cow;
use std::net::Ipv6Addr;

pub const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
pub const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
pub const PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
/// Between proxies: the route and the task of a request, and how many proxies it has passed.
const ROUTE: HeaderName = HeaderName::from_static("creel-route");
const TASK: HeaderName = HeaderName::from_static("creel-task");
const HOPS: HeaderName = HeaderName::from_static("creel-hops");
/// In a request to another proxy: the other version has not found this.
pub const FALLBACK: HeaderName = HeaderName::from_static("creel-fallback");
/// In an answer to a proxy: the connection is to get no more requests.
pub const RETIRED: HeaderName = HeaderName::from_static("creel-retired");
/// Likewise: the task has got the request and not answered it.
pub const UNANSWERED: HeaderName = HeaderName::from_static("creel-unanswered");
/// Likewise: why that proxy has answered itself, and about which task.
pub const CAUSE: HeaderName = HeaderName::from_static("creel-cause");
/// Likewise: the task that has served the request, if it is not the one that was asked for.
pub const SERVED_BY: HeaderName = HeaderName::from_static("creel-served-by");

/// The request's host as it was sent, which HTTP/2 and absolute URIs have outside the header. None unless there is exactly one.
pub fn authority(request: &Parts) -> Option<HeaderValue> {
    let mut fields = request.headers.get_all(HOST).iter();
    let (field, second) = (fields.next(), fields.next());
    match (request.uri.authority(), field) {
        _ if second.is_some() => None,
        (Some(own), Some(field)) if !field.as_bytes().eq_ignore_ascii_case(own.as_str().as_bytes()) => None,
        (Some(own), _) => HeaderValue::from_str(own.as_str()).ok(),
        (None, field) => field.cloned(),
    }
}

/// The name in lower case, without port and final dot. None if it could not be part of a URL.
pub fn host_name(authority: &HeaderValue) -> Option<String> {
    let text = authority.to_str().ok()?;
    let is_port = |port: &str| port.len() <= 5 && port.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((address, rest)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        let address: Ipv6Addr = address.parse().ok()?;
        return (rest.is_empty() || rest.strip_prefix(':').is_some_and(is_port))
            .then(|| format!("[{address}]"));
    }
    let (name, port) = text.split_once(':').unwrap_or((text, ""));
    let is_valid = is_port(port)
        && name.len() <= 254
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    is_valid.then(|| name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase())
}

pub fn tokens(headers: &HeaderMap, name: HeaderName) -> impl DoubleEndedIterator<Item = &[u8]> {
    let values = headers.get_all(name).into_iter();
    values
        .flat_map(|value| value.as_bytes().split(|byte| *byte == b','))
        .map(<[u8]>::trim_ascii)
}

pub fn has_token(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    tokens(headers, name).any(|each| each.eq_ignore_ascii_case(token.as_bytes()))
}

/// For HTTP/2, which counts 32 bytes more for each field (RFC 9113, section 6.5.2).
pub fn is_too_large(request: &Parts) -> bool {
    let url = request.uri.path_and_query().map_or(0, |it| it.as_str().len());
    let fields = request.headers.iter();
    let bytes: usize = fields
        .map(|(name, value)| name.as_str().len() + value.len() + 32)
        .sum();
    request.headers.keys_len() > MAX_FIELDS || url + bytes > MAX_HEADER_BYTES
}

/// Whether the length of the body is beyond doubt.
pub fn has_plain_framing(headers: &HeaderMap) -> bool {
    let mut codings = tokens(headers, TRANSFER_ENCODING);
    codings.next().is_none_or(|coding| {
        coding.eq_ignore_ascii_case(b"chunked")
            && codings.next().is_none()
            && !headers.contains_key(CONTENT_LENGTH)
    })
}

pub fn remove_where(headers: &mut HeaderMap, is_unwanted: impl Fn(&str) -> bool) {
    let unwanted = headers.keys().filter(|name| is_unwanted(name.as_str()));
    for name in unwanted.cloned().collect::<Vec<_>>() {
        headers.remove(name);
    }
}

/// Many frameworks read `_` in a field's name as `-`, PHP also `.`, and some CGI servers any sign.
pub fn plain_name(name: &str) -> Cow<'_, str> {
    if name
        .bytes()
        .all(|byte| byte == b'-' || byte.is_ascii_alphanumeric())
    {
        return name.into();
    }
    name.replace(|sign: char| !sign.is_ascii_alphanumeric(), "-")
        .into()
}

pub fn remove_all_spellings(headers: &mut HeaderMap, unwanted: &HeaderName) {
    let unwanted = plain_name(unwanted.as_str());
    remove_where(headers, |name| plain_name(name) == unwanted);
}

/// Whether programs take this field for the URL or the method that the visitor has really asked for.
pub fn restates_request(name: &str) -> bool {
    let name = &*plain_name(name);
    name.starts_with("x-original-")
        || matches!(
            name,
            "x-forwarded-uri"
                | "x-forwarded-url"
                | "x-forwarded-path"
                | "x-forwarded-method"
                | "x-forwarded-server"
                | "x-replaced-path"
                | "x-rewrite-url"
                | "x-origin-uri"
                | "x-request-uri"
                | "x-envoy-original-path"
        )
}

pub fn is_grpc(request: &Parts) -> bool {
    request.version == hyper::Version::HTTP_2 && outcome::is_grpc(&request.headers)
}

/// Removes the fields that concern one connection only.
pub fn remove_hop_by_hop(headers: &mut HeaderMap) {
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
    let is_usual =
        |token: &[u8]| token.eq_ignore_ascii_case(b"keep-alive") || token.eq_ignore_ascii_case(b"close");
    let named = tokens(headers, CONNECTION).filter(|token| !is_usual(token));
    for name in named.flat_map(HeaderName::from_bytes).collect::<Vec<_>>() {
        headers.remove(name);
    }
    remove_where(headers, |name| {
        matches!(
            name,
            "connection"
                | "keep-alive"
                | "te"
                | "transfer-encoding"
                | "upgrade"
                | "expect"
                | "http2-settings"
        ) || name.starts_with("proxy-")
    });
}

/// Removes the hop-by-hop fields of a request, but passes on what WebSocket and gRPC need. Returns whether it asks for an upgrade.
pub fn prepare_request(headers: &mut HeaderMap, may_upgrade: bool) -> bool {
    // After an upgrade to HTTP/2, further requests would reach the task unchecked.
    let is_http2 = |token: &[u8]| {
        token
            .get(..2)
            .is_some_and(|start| start.eq_ignore_ascii_case(b"h2"))
    };
    let upgrade = headers.get(UPGRADE).cloned().filter(|_| {
        may_upgrade && has_token(headers, CONNECTION, "upgrade") && !tokens(headers, UPGRADE).any(is_http2)
    });
    let takes_trailers = !may_upgrade && has_token(headers, TE, "trailers");
    remove_hop_by_hop(headers);
    if takes_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    join_cookies(headers);
    let Some(protocol) = upgrade else { return false };
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, protocol);
    true
}

/// HTTP/2 splits cookies into several fields; HTTP/1.1 allows one.
fn join_cookies(headers: &mut HeaderMap) {
    if headers.get_all(COOKIE).iter().nth(1).is_some() {
        let parts: Vec<_> = headers
            .get_all(COOKIE)
            .iter()
            .map(HeaderValue::as_bytes)
            .collect();
        if let Ok(joined) = HeaderValue::from_bytes(&parts.join(&b"; "[..])) {
            headers.insert(COOKIE, joined);
        }
    }
}

pub fn address_to_peer(headers: &mut HeaderMap, route: &HeaderValue, task: &HeaderValue, hops: u32) {
    headers.insert(ROUTE, route.clone());
    headers.insert(TASK, task.clone());
    headers.insert(HOPS, hops.into());
}

/// Undoes [`address_to_peer`], and returns its values.
pub fn take_peer_fields(headers: &mut HeaderMap) -> Option<(HeaderValue, HeaderValue, u32)> {
    let (route, task, hops) = (
        headers.remove(ROUTE)?,
        headers.remove(TASK)?,
        headers.remove(HOPS)?,
    );
    Some((route, task, hops.to_str().ok()?.parse::<u8>().ok()?.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_port_may_follow_an_ipv6_address() {
        let name = |host| host_name(&HeaderValue::from_static(host));
        for host in ["[::1]", "[0::1]:8080"] {
            assert_eq!(name(host).unwrap(), "[::1]");
        }
        for host in ["[::1]@other.example", "[::1]:80/a", "[::1]80"] {
            assert_eq!(name(host), None);
        }
    }
}
