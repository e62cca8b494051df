//! Keeps the build cache within its limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::blocking::blocking;
use crate::build::Builds;
use crate::proto::PruneBuildsRequest;
use crate::spawn::spawn;

/// The time for a build that has ended to release what it used.
const RELEASE: Duration = Duration::from_secs(2);
/// Measuring the cache reads all its directories, so each pass is followed by a rest that is this many times as long.
const COOLDOWN_FACTOR: u32 = 20;
const MAX_COOLDOWN: Duration = Duration::from_secs(60);

impl Builds {
    /// Removes the least recently used entries beyond the limit, now and after builds, until the engine stops.
    pub(crate) fn limit_cache(self: &Arc<Self>) {
        let Some(limit) = self.limit else {
            return;
        };
        let builds = self.clone();
        spawn(async move {
            tokio::select! {
                () = builds.prune_after_builds(i64::try_from(limit).unwrap_or(i64::MAX)) => {}
                () = builds.shutdown.requested() => {}
            }
        });
    }

    async fn prune_after_builds(self: &Arc<Self>, keep_bytes: i64) {
        loop {
            tokio::time::sleep(RELEASE).await;
            let (builds, begun) = (self.clone(), Instant::now());
            let request = PruneBuildsRequest {
                keep_bytes,
                ..PruneBuildsRequest::default()
            };
            match blocking(move || builds.prune(&request)).await {
                Ok(gone) if gone.records.is_empty() => {}
                Ok(gone) => {
                    tracing::info!(bytes = gone.size, "removed the oldest entries of the build cache")
                }
                Err(error) => tracing::warn!(%error, "cannot keep the build cache within its limit"),
            }
            tokio::time::sleep((begun.elapsed() * COOLDOWN_FACTOR).min(MAX_COOLDOWN)).await;
            self.ended.notified().await;
        }
    }
}
