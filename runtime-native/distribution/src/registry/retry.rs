//! Delays between the attempts of a request.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use creel_failure::Backoff;
use reqwest::header::{HeaderMap, RETRY_AFTER};

use super::error::{RegistryError, Result, Retry};

/// A request failed and will be retried. Reported once a second.
#[derive(Debug, Clone)]
pub struct Wait {
    /// The remaining delay: "Retrying in N seconds".
    pub left: Duration,
    /// The error.
    pub reason: String,
}

pub(super) type Report = Option<Arc<dyn Fn(&Wait) + Send + Sync>>;

/// The maximum delay: if the registry requests a longer one, the request fails.
const MAX_DELAY: Duration = Duration::from_secs(120);

/// The attempts of one operation.
pub(super) struct Attempts {
    left: u32,
    max: u32,
    delays: Backoff,
    report: Report,
}

impl Attempts {
    pub(super) fn new(max: u32, first_delay: Duration, report: Report) -> Self {
        let max = if max == 0 { 5 } else { max };
        Self {
            left: max,
            max,
            delays: Backoff::new(first_delay, MAX_DELAY),
            report,
        }
    }

    /// Resets the count of failures, because the operation made progress.
    pub(super) fn reset(&mut self) {
        self.left = self.max;
        self.delays.reset();
    }

    /// Waits until the next attempt. Returns the error if there is none.
    pub(super) async fn wait(&mut self, error: RegistryError) -> Result<()> {
        let Retry::Later(asked) = error.retry() else {
            return Err(error);
        };
        self.left -= 1;
        if self.left == 0 {
            return Err(error);
        }
        let wait = match asked {
            Some(asked) if asked > MAX_DELAY => {
                return Err(error.and(format!("try again in {} seconds", asked.as_secs())));
            }
            Some(asked) => asked,
            None => self.delays.next_delay().mul_f64(0.5 + random() / 2.0),
        };
        tracing::info!(%error, seconds = wait.as_secs_f32(), "retrying a request to a registry");
        self.sleep(wait, &error.to_string()).await;
        Ok(())
    }

    async fn sleep(&self, mut left: Duration, reason: &str) {
        while !left.is_zero() {
            if let Some(report) = &self.report {
                let reason = reason.to_owned();
                report(&Wait { left, reason });
            }
            let step = left.min(Duration::from_secs(1));
            tokio::time::sleep(step).await;
            left -= step;
        }
    }
}

/// A random number from 0 to 1, so that nodes that failed together do not retry together.
fn random() -> f64 {
    use std::hash::{BuildHasher, Hasher};
    let number = std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish();
    number as f64 / u64::MAX as f64
}

/// The delay of a `Retry-After` header, in seconds or as a date.
pub(super) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(text).ok()?;
    Some(date.duration_since(SystemTime::now()).unwrap_or_default())
}
