use super::*;
use crate::state::canary::tests::canary;
use hyper::Request;
use hyper::header::LOCATION;

fn visit(url: &str, fields: &[(&'static str, &str)]) -> (Box<Visitor>, Parts) {
    let request = fields
        .iter()
        .fold(Request::get(url), |it, (name, value)| it.header(*name, *value));
    let (mut head, ()) = request.body(()).unwrap().into_parts();
    let canary = Arc::new(canary("a", 0.0, "secret"));
    (Visitor::of(&canary, &mut head, [10, 0, 0, 1].into(), true), head)
}

/// The response's fields, after a task of a service in two versions has sent `cache_control`.
fn response(mut visitor: Visitor, host: &str, cache_control: &'static str) -> HeaderMap {
    let mut fields = HeaderMap::new();
    fields.insert(CACHE_CONTROL, HeaderValue::from_static(cache_control));
    fields.insert("cdn-cache-control", HeaderValue::from_static("max-age=60"));
    (visitor.is_served, visitor.is_split) = (true, true);
    visitor.finish(host, &mut fields);
    fields
}

#[test]
fn the_cookie_overrides_the_address_and_does_not_reach_the_task() {
    let (visitor, head) = visit(
        "/",
        &[("cookie", "x=1; c=a.7; cc=2"), ("cookie", "c=a.9; c=old.1")],
    );
    assert_eq!((visitor.rank, visitor.needs_cookie), (Rank::Drawn(7), false));
    assert_eq!(head.headers[COOKIE], "x=1; cc=2");
    let (visitor, head) = visit("/", &[("cookie", "c=old.1")]);
    assert_eq!(visitor.rank, visit("/app.js", &[]).0.rank);
    assert!(visitor.needs_cookie && !head.headers.contains_key(COOKIE));
}

#[test]
fn the_link_invites_and_any_other_value_ends_that() {
    let (visitor, head) = visit("/a?x=1&creel-canary=secret&y", &[("cookie", "c=a.7")]);
    assert_eq!(visitor.rank, Rank::Invited);
    assert_eq!(head.uri, "/a?x=1&y");
    let cookie = format!("c={}", visitor.canary.cookie_value(Rank::Invited));
    assert_eq!(visit("/", &[("cookie", &cookie)]).0.rank, Rank::Invited);
    let (visitor, head) = visit("/?creel-canary=off", &[("cookie", &cookie)]);
    assert_eq!(
        (visitor.rank, visitor.needs_cookie),
        (visit("/", &[]).0.rank, true)
    );
    assert_eq!(head.uri, "/");
}

#[test]
fn only_a_browser_is_redirected_from_the_link_and_never_to_another_host() {
    let location = |url: &str, accept: &str| {
        let (mut visitor, head) = visit(url, &[("accept", accept)]);
        let answer = visitor.redirect(Https::Redirect, &head, "shop.test");
        answer.map(|it| it.headers()[LOCATION].clone())
    };
    assert_eq!(location("/a?creel-canary=secret", "text/html,*/*").unwrap(), "/a");
    assert_eq!(
        location("//other.test/?creel-canary=x", "text/html").unwrap(),
        "/.//other.test/"
    );
    assert_eq!(location("/a?creel-canary=secret", "*/*"), None);
    assert_eq!(location("/a", "text/html"), None);
}

#[test]
fn shared_caches_keep_only_immutable_responses_without_a_cookie() {
    let fields = response(
        *visit("/app.js", &[]).0,
        "shop.test",
        "Public, max-age=5, s-maxage=9",
    );
    assert_eq!(fields[CACHE_CONTROL], "private, max-age=5");
    assert_eq!(fields.len(), 1);
    let fields = response(*visit("/app.js", &[]).0, "shop.test", "public, immutable");
    assert_eq!(fields[CACHE_CONTROL], "public, immutable");
    let fields = response(*visit("/", &[]).0, "shop.test", "public, immutable");
    assert_eq!(fields[CACHE_CONTROL], "private, immutable");
}

#[test]
fn the_hosts_of_a_domain_share_the_cookie() {
    let shared = |host: &str| {
        let fields = response(*visit("/", &[]).0, host, "");
        let cookies = fields.get_all(SET_COOKIE).into_iter();
        let is_shared = |it: &HeaderValue| it.as_bytes().ends_with(b"; Domain=shop.test");
        cookies.map(is_shared).collect::<Vec<_>>()
    };
    assert_eq!(shared("api.shop.test"), [false, true]);
    assert_eq!(shared("myshop.test"), [false]);
}
