//! What a route does beyond passing requests on: `ProxyRules` of routes.proto. Routes without rules never get here.

use crate::answers::{self, Answer};
use crate::calls::{self, Call};
use crate::compress::{self, Coding};
use crate::config::Subnets;
use crate::headers::{self, Origin};
use crate::proxy::Proxy;
use crate::redirects::Redirect;
use hyper::header::{
    ACCEPT, ACCEPT_LANGUAGE, CACHE_CONTROL, HeaderMap, HeaderName, HeaderValue, PROXY_AUTHORIZATION,
    RETRY_AFTER, SET_COOKIE, STRICT_TRANSPORT_SECURITY, USER_AGENT,
};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use std::collections::HashMap;
use std::net::IpAddr;

/// The cause in the access log.
pub const MAINTENANCE: &str = "maintenance";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rules {
    request_headers: Vec<Field>,
    response_headers: Vec<Field>,
    hsts: Parsed<HeaderValue>,
    redirects: Vec<Redirect>,
    compress: bool,
    pub forward_auth: Option<Call>,
    forward_auth_headers: Vec<Parsed<HeaderName>>,
    pub error_page: Option<Call>,
    error_statuses: Vec<StatusRange>,
    pub allow: Subnets,
    maintenance: Option<Maintenance>,
    /// Of single hosts of a wildcard.
    #[serde(default)]
    host_maintenances: HashMap<String, Maintenance>,
}

/// A value that JSON has as a string.
pub struct Parsed<T>(pub T);

impl<'a, T: std::str::FromStr<Err: std::fmt::Display>> Deserialize<'a> for Parsed<T> {
    fn deserialize<D: serde::Deserializer<'a>>(input: D) -> Result<Self, D::Error> {
        String::deserialize(input)?
            .parse()
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

#[derive(Deserialize)]
struct Field {
    name: Parsed<HeaderName>,
    /// Empty: the field is removed.
    value: Parsed<HeaderValue>,
}

#[derive(Deserialize)]
struct StatusRange {
    from: u16,
    to: u16,
}

#[derive(Deserialize)]
struct Maintenance {
    allow: Subnets,
}

/// What the rules need to know of a request, also after it has gone to a task.
pub struct Visit {
    pub method: Method,
    pub client: IpAddr,
    pub is_secure: bool,
    /// The one that has chosen the route, with the port if the client has named one.
    pub host: String,
    /// With the query.
    pub path: String,
    is_grpc: bool,
    coding: Option<Coding>,
    /// The fields by which an error page can suit its reader.
    tastes: HeaderMap,
    /// It is for the authentication alone: tasks do not get it.
    pub proxy_authorization: Option<HeaderValue>,
    /// Those that the authentication has set.
    cookies: Vec<HeaderValue>,
}

impl Visit {
    pub fn new(head: &Parts, host: &str, authority: &HeaderValue, origin: &Origin) -> Self {
        let port = authority
            .to_str()
            .ok()
            .and_then(|it| it.rsplit_once(':')?.1.parse::<u16>().ok());
        let port = port.filter(|port| *port != if origin.is_secure { 443 } else { 80 });
        let tastes = [ACCEPT, ACCEPT_LANGUAGE, USER_AGENT]
            .into_iter()
            .filter_map(|name| Some((name.clone(), head.headers.get(name)?.clone())));
        Self {
            method: head.method.clone(),
            client: origin.client,
            is_secure: origin.is_secure,
            host: port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            path: head
                .uri
                .path_and_query()
                .map_or("/", |path| path.as_str())
                .to_owned(),
            is_grpc: headers::is_grpc(head),
            coding: Coding::accepted(&head.headers),
            tastes: tastes.collect(),
            proxy_authorization: head.headers.get(PROXY_AUTHORIZATION).cloned(),
            cookies: Vec::new(),
        }
    }

    pub fn scheme(&self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    pub fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.host, self.path)
    }
}

impl Rules {
    /// The answer for a request that is to get no further, whoever asks.
    pub fn intercept(&self, visit: &Visit) -> Option<Answer> {
        let host = visit.host.split(':').next().unwrap_or_default();
        let maintenance = self.host_maintenances.get(host).or(self.maintenance.as_ref());
        if maintenance.is_some_and(|it| !it.allow.contains(visit.client)) {
            let text = "This site is down for maintenance. Please try again later.\n";
            let answer = answers::text(StatusCode::SERVICE_UNAVAILABLE, text);
            let answer = answers::with(
                answers::with(answer, RETRY_AFTER, "60"),
                CACHE_CONTROL,
                "no-store",
            );
            return Some(answers::because(answer, MAINTENANCE, None));
        }
        let url = (!self.redirects.is_empty()).then(|| visit.url())?;
        self.redirects
            .iter()
            .find_map(|rule| rule.answer(&url, &visit.path))
    }

    /// Completes the header that a task is to get, or returns the answer of the authentication that refuses the request.
    pub async fn admit(
        &self,
        proxy: &'static Proxy,
        visit: &mut Visit,
        fields: &mut HeaderMap,
    ) -> Option<Answer> {
        let granted = match &self.forward_auth {
            None => HeaderMap::new(),
            Some(call) => {
                // The service must judge the request that the task will serve, and a CDN passes on what its clients claim.
                headers::remove_where(fields, headers::restates_request);
                if let Ok(host) = HeaderValue::from_str(&visit.host) {
                    fields.insert(headers::FORWARDED_HOST, host);
                }
                match calls::authenticate(proxy, call, visit, fields).await {
                    Ok(granted) => granted,
                    Err(refusal) => return Some(*refusal),
                }
            }
        };
        change(fields, &self.request_headers);
        for Parsed(name) in &self.forward_auth_headers {
            headers::remove_all_spellings(fields, name);
            for value in granted.get_all(name) {
                fields.append(name, value.clone());
            }
        }
        visit.cookies.extend(granted.get_all(SET_COOKIE).iter().cloned());
        None
    }

    /// Applies to the answers of tasks and to the proxy's own.
    pub async fn finish(&self, proxy: &'static Proxy, visit: Box<Visit>, mut answer: Answer) -> Answer {
        let status = answer.status().as_u16();
        let has_page = self
            .error_statuses
            .iter()
            .any(|range| (range.from..=range.to).contains(&status));
        if let Some(call) = self.error_page.as_ref().filter(|_| has_page && !visit.is_grpc) {
            answer = calls::error_page(proxy, call, &visit, visit.tastes.clone(), answer).await;
        }
        let fields = answer.headers_mut();
        for cookie in visit.cookies {
            fields.append(SET_COOKIE, cookie);
        }
        if visit.is_secure && !self.hsts.0.is_empty() {
            fields.insert(STRICT_TRANSPORT_SECURITY, self.hsts.0.clone());
        }
        change(fields, &self.response_headers);
        if self.compress {
            compress::apply(&mut answer, visit.coding.filter(|_| visit.method != Method::HEAD));
        }
        answer
    }
}

fn change(fields: &mut HeaderMap, changes: &[Field]) {
    for Field { name, value } in changes {
        headers::remove_all_spellings(fields, &name.0);
        if !value.0.is_empty() {
            fields.insert(&name.0, value.0.clone());
        }
    }
}
