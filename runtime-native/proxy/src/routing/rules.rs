//! What a route does beyond passing requests on: `ProxyRules` of routes.proto. Routes without rules never get here.

use crate::config::rules::{Field, Parsed, Rules};
use crate::protocol::headers;
use crate::response::answers::{self, Answer};
use crate::response::compress;
use crate::routing::calls;
use crate::routing::visit::Visit;
use crate::state::proxy::Proxy;
use hyper::header::{
    CACHE_CONTROL, HeaderMap, HeaderValue, RETRY_AFTER, SET_COOKIE, STRICT_TRANSPORT_SECURITY,
};
use hyper::{Method, StatusCode};

/// The cause in the access log.
pub const MAINTENANCE: &str = "maintenance";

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
