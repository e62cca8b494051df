//! Builds: executes the steps that the builder (`builder/`, in TypeScript) decides on, and keeps their results as the
//! build cache.

mod cache;
mod client_mounts;
mod container;
mod directories;
mod export;
mod fetch;
mod handle;
mod limit;
mod list;
mod mount_points;
mod mounts;
mod pipe;
mod prune;
mod receive;
mod reply;
mod run;
mod session;
mod write;

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use creel_files::ContentCache;
use creel_storage::StorageDriver;
use tokio::sync::{Notify, mpsc, watch};
use tonic::Status;

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::container::Containers;
use crate::error::{EngineError, Result};
use crate::ids::random_hex;
use crate::images::Images;
use crate::proto::BuildRef;
use crate::shutdown::Shutdown;
use crate::spawn::spawn;
use crate::stream_socket::StreamSockets;
use directories::CacheDirectories;
use handle::Build;
use session::Sessions;

/// How often the build cache's metadata is written to disk during a build.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// Begins the name of a build's directory. Nothing else in `tmp` is deleted.
const BUILD_PREFIX: &str = "creel-build-";

/// What builds need of the rest of the engine.
pub struct Dependencies {
    pub images: Arc<Images>,
    pub storage: Arc<dyn StorageDriver>,
    pub containers: Arc<Containers>,
    pub stream_sockets: Arc<StreamSockets>,
    pub shutdown: Arc<Shutdown>,
}

/// The builds that run, and the directories that are kept between builds.
pub struct Builds {
    images: Arc<Images>,
    storage: Arc<dyn StorageDriver>,
    containers: Arc<Containers>,
    stream_sockets: Arc<StreamSockets>,
    shutdown: Arc<Shutdown>,
    /// The most bytes that the build cache keeps between builds.
    limit: Option<u64>,
    /// Files of builds that run.
    running: PathBuf,
    known: Mutex<HashMap<String, Arc<Build>>>,
    /// The ids of the builds whose files are not deleted yet.
    undeleted: watch::Sender<HashSet<String>>,
    /// Contexts as clients sent them, so that the next build receives only what has changed.
    contexts: Arc<CacheDirectories>,
    /// Cache mounts.
    caches: Arc<CacheDirectories>,
    sessions: Sessions,
    /// Digests of files that were read before.
    contents: ContentCache,
    /// The number of containers that execute steps.
    steps: watch::Sender<usize>,
    /// Notified when a build has ended.
    ended: Notify,
}

impl Builds {
    /// Opens the directories below the data root, and deletes what an earlier engine's builds have left.
    pub fn open(data_root: &Path, limit: Option<u64>, needed: Dependencies) -> Result<Self> {
        let root = data_root.join("build");
        let running = data_root.join("tmp");
        remove_stale_dirs(&running, BUILD_PREFIX)?;
        create_private(&root)?;
        create_private(&running)?;
        Ok(Self {
            images: needed.images,
            storage: needed.storage,
            containers: needed.containers,
            stream_sockets: needed.stream_sockets,
            shutdown: needed.shutdown,
            limit,
            running,
            known: Mutex::default(),
            undeleted: watch::Sender::new(HashSet::new()),
            contexts: Arc::new(CacheDirectories::open(&root.join("contexts"))?),
            caches: Arc::new(CacheDirectories::open(&root.join("cache"))?),
            sessions: Sessions::default(),
            contents: ContentCache::default(),
            steps: watch::Sender::new(0),
            ended: Notify::new(),
        })
    }

    /// Returns when no step is executed any more.
    pub async fn steps_ended(&self) {
        let mut steps = self.steps.subscribe();
        // The sender lives in `self`, so this cannot fail.
        let _ = steps.wait_for(|count| *count == 0).await;
    }

    /// Returns when a build has ended and its files are deleted.
    pub async fn deleted(&self, id: &str) {
        let mut undeleted = self.undeleted.subscribe();
        // The sender lives in `self`, so this cannot fail.
        let _ = undeleted.wait_for(|ids| !ids.contains(id)).await;
    }

    /// Deletes contexts and cache mounts that no build has used for longer than this. Blocks.
    pub fn remove_unused(&self, max_age: Duration) -> Result<()> {
        let since = now_nanos().saturating_sub(i64::try_from(max_age.as_nanos()).unwrap_or(i64::MAX));
        self.contexts.remove_unused(since)?;
        self.caches.remove_unused(since)
    }

    /// The build with this id, which still runs.
    fn find(&self, id: &str) -> Result<Arc<Build>> {
        let known = self.known.lock().expect("no panic while locked");
        let found = known.get(id).cloned();
        found.ok_or_else(|| EngineError::conflict(format!("build {id:?} has ended")))
    }

    fn create(&self) -> Result<Arc<Build>> {
        let id = random_hex(16);
        let build = Build::create(
            id.clone(),
            self.running.join(format!("{BUILD_PREFIX}{id}")),
            self.images.store().clone(),
            self.storage.clone(),
            self.undeleted.clone(),
        )?;
        let build = Arc::new(build);
        let mut known = self.known.lock().expect("no panic while locked");
        known.insert(id, build.clone());
        Ok(build)
    }

    fn end(&self, build: &Build) {
        build.end();
        self.known
            .lock()
            .expect("no panic while locked")
            .remove(&build.id);
        self.ended.notify_one();
    }

    /// Starts a build. It ends when the caller drops the receiver.
    pub fn begin(self: &Arc<Self>) -> Result<mpsc::Receiver<std::result::Result<BuildRef, Status>>> {
        let build = self.create()?;
        let (sender, receiver) = mpsc::channel(1);
        let builds = self.clone();
        spawn(async move {
            let id = build.id.clone();
            let _ = sender.send(Ok(BuildRef { id })).await;
            let mut save = tokio::time::interval(SAVE_INTERVAL);
            save.tick().await;
            loop {
                tokio::select! {
                    () = sender.closed() => break,
                    () = builds.shutdown.requested() => break,
                    _ = save.tick() => builds.save_steps().await,
                }
            }
            builds.end(&build);
            drop(build);
            builds.save_steps().await;
        });
        Ok(receiver)
    }

    async fn save_steps(&self) {
        let store = self.images.store().clone();
        let saved = blocking(move || store.save_steps().map_err(crate::images::image_error));
        if let Err(error) = saved.await {
            tracing::warn!(%error, "the build cache could not be written to disk; after a restart, steps are executed again");
        }
    }
}

/// Creates a directory that only root can enter, unless it exists.
fn create_private(path: &Path) -> Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(|e| EngineError::io(format_args!("create {}", path.display()), e))
}

/// Unmounts and deletes the directories of builds that ended with an earlier engine.
pub(crate) fn remove_stale_dirs(parent: &Path, prefix: &str) -> Result<()> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for build in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)) {
        for entry in fs::read_dir(build.path()).into_iter().flatten().flatten() {
            mounts::unmount_copy(&entry.path());
        }
        creel_storage::remove_tree(&build.path()).map_err(crate::error::storage_error)?;
    }
    Ok(())
}
