//! Counts a client's request for its route, and logs it.

use crate::counters::window::Uncounted;
use crate::forward::attempt::Asked;
use crate::lock;
use crate::protocol::assets::is_asset;
use crate::protocol::outcome::Outcome;
use crate::response::answers::Cause;
use crate::response::download::ServedBy;
use crate::routing::rules::MAINTENANCE;
use crate::state::access_log::Line;
use crate::state::proxy::Proxy;
use crate::state::route::Route;
use hyper::{Method, Uri};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// All that is known of a request once its answer has a header.
pub struct Record {
    pub client: IpAddr,
    pub method: Method,
    pub host: String,
    pub uri: Uri,
    pub took: Duration,
    pub route: Option<Arc<Route>>,
    pub cause: Option<Cause>,
    pub served_by: Option<ServedBy>,
    /// During a canary, the request also counts for its visitor's version.
    pub for_version: Option<Uncounted>,
    pub deadline: Option<Instant>,
}

impl Record {
    pub fn write(self, proxy: &Proxy, outcome: Outcome) {
        let outcome = outcome.with_deadline(self.deadline);
        if let Some(request) = self.for_version {
            request.count(outcome.status, outcome.is_error(), self.took);
        }
        let (route, cause) = (self.route.as_ref(), self.cause.as_ref());
        // A wildcard's route is watched for errors also while some of its hosts are in maintenance.
        if let Some(route) = route.filter(|_| cause.is_none_or(|it| it.code != MAINTENANCE)) {
            let metrics = &route.state.metrics;
            metrics
                .responses
                .count(outcome.status, outcome.is_error(), self.took);
            if !outcome.is_error() && is_asset(self.uri.path()) {
                metrics.count_asset();
            }
        }
        if route.is_none_or(|route| route.config.log) {
            let task = self.served_by.as_ref().and_then(|it| it.task.to_str().ok());
            proxy.access_log.add(&Line {
                client: self.client,
                method: self.method.as_str(),
                host: &self.host,
                path: self.uri.path(),
                outcome,
                took: self.took,
                route: route.and_then(|it| it.id.to_str().ok()).unwrap_or_default(),
                cause: cause.map_or("", |it| &it.code),
                task: task.or(cause.map(|it| it.task.as_str())).unwrap_or_default(),
                version: self.served_by.as_ref().map(|it| it.version).filter(|it| *it != 0),
            });
        }
    }
}

/// Logs a request whose client leaves before the response begins, which drops the request's future.
pub struct Unanswered<'a> {
    pub proxy: &'a Proxy,
    pub client: IpAddr,
    pub method: &'a Method,
    pub host: &'a str,
    pub uri: &'a Uri,
    pub arrived: Instant,
    /// None once there is a response.
    pub route: Option<&'a Route>,
    /// Only for a gRPC call.
    pub asked: Option<Asked>,
    pub deadline: Option<Instant>,
}

impl Unanswered<'_> {
    pub fn finish(mut self) {
        self.route = None;
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        let Some(route) = self.route.filter(|route| route.config.log) else {
            return;
        };
        let asked = self.asked.as_ref().and_then(|it| lock(&it.0).take());
        let task = asked.as_ref().and_then(|it| it.task.to_str().ok());
        self.proxy.access_log.add(&Line {
            client: self.client,
            method: self.method.as_str(),
            host: self.host,
            path: self.uri.path(),
            outcome: Outcome::dropped(self.asked.is_some(), self.deadline),
            took: self.arrived.elapsed(),
            route: route.id.to_str().unwrap_or_default(),
            cause: "",
            task: task.unwrap_or_default(),
            version: asked.as_ref().map(|it| it.version).filter(|it| *it != 0),
        });
    }
}
