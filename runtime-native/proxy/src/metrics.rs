//! The counters of a route.

use hyper::StatusCode;
use serde_json::{Value, json};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// `LATENCY_BOUNDS` of shared/src/api/http-routes.ts, in milliseconds.
const BOUNDS: [u64; 12] = [1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

#[derive(Default)]
pub struct Metrics {
    responses: [AtomicU64; 5],
    latencies: [AtomicU64; BOUNDS.len() + 1],
    microseconds: AtomicU64,
    retries: AtomicU64,
}

impl Metrics {
    pub fn count(&self, status: StatusCode, took: Duration) {
        let microseconds = took.as_micros() as u64;
        self.responses[usize::from(status.as_u16() / 100).clamp(1, 5) - 1].fetch_add(1, Relaxed);
        self.latencies[BOUNDS.partition_point(|bound| bound * 1000 < microseconds)].fetch_add(1, Relaxed);
        self.microseconds.fetch_add(microseconds, Relaxed);
    }

    pub fn count_retry(&self) {
        self.retries.fetch_add(1, Relaxed);
    }

    /// A `RouteMetrics` of the REST API; none for a route that has had no request.
    pub fn report(&self, route: &str) -> Option<Value> {
        let responses = self.responses.each_ref().map(|count| count.load(Relaxed));
        let retries = self.retries.load(Relaxed);
        (responses != [0; 5] || retries > 0).then(|| {
            json!({
                "Route": route,
                "Responses": responses,
                "Latencies": self.latencies.each_ref().map(|count| count.load(Relaxed)),
                "LatencySeconds": self.microseconds.load(Relaxed) as f64 / 1e6,
                "Retries": retries,
            })
        })
    }
}
