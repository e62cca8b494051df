//! The mounts of a `RUN` step: `RUN --mount`.

use std::any::Any;
use std::collections::HashMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use creel_runtime::rootfs::open_in_root;
use rustix::mount::{MountFlags, UnmountFlags};

use super::directories::Sharing;
use super::handle::Build;
use crate::blocking::blocking;
use crate::build::Builds;
use crate::error::{EngineError, Result};
use crate::proto::{self, FileSource, StepMount, file_source};

/// The type of cache mounts in `docker buildx du`.
const CACHE_KIND: &str = "exec.cachemount";
/// The directories of a copy to write to: what is written, the kernel's, and the mount point.
const UPPER: &str = "upper";
const WORK: &str = "work";
const MERGED: &str = "merged";

/// Something that has to stay until a step's container has been removed.
pub(super) type Held = Box<dyn Any + Send + Sync>;

/// A step's mounts, as its container takes them.
#[derive(Default)]
pub(super) struct StepMounts {
    pub(super) mounts: Vec<proto::Mount>,
    /// Secrets, which are only kept in memory.
    pub(super) files: Vec<proto::File>,
    pub(super) env: Vec<String>,
    /// What has to stay until the container has exited.
    pub(super) held: Vec<Held>,
    /// The directories of its cache mounts, by their keys.
    caches: HashMap<String, PathBuf>,
}

/// A directory mounted in such a way that its files do not change when somebody writes there. Unmounted on drop.
struct WritableCopy(PathBuf);

impl WritableCopy {
    /// Mounts an overlay on `below`, with its directories in the new directory `place`.
    fn mount(below: &Path, place: PathBuf) -> Result<Self> {
        let failed =
            |e: std::io::Error| EngineError::io(format_args!("mount a copy of {}", below.display()), e);
        let copy = Self(place);
        for name in [UPPER, WORK, MERGED] {
            fs::create_dir_all(copy.0.join(name)).map_err(failed)?;
        }
        let lower = File::open(below).map_err(failed)?;
        // The new files' directory is the root of the mount, so it needs the metadata of the one below.
        let (upper, found) = (copy.0.join(UPPER), lower.metadata().map_err(failed)?);
        let owner = std::os::unix::fs::MetadataExt::uid(&found);
        let group = std::os::unix::fs::MetadataExt::gid(&found);
        chown(&upper, Some(owner), Some(group)).map_err(failed)?;
        fs::set_permissions(&upper, found.permissions()).map_err(failed)?;
        // By descriptors, since the characters of a path could be taken for options.
        let (upper, work) = (
            File::open(upper).map_err(failed)?,
            File::open(copy.0.join(WORK)).map_err(failed)?,
        );
        let options = format!(
            "lowerdir=/proc/self/fd/{},upperdir=/proc/self/fd/{},workdir=/proc/self/fd/{}",
            lower.as_raw_fd(),
            upper.as_raw_fd(),
            work.as_raw_fd()
        );
        let mount = |options: &str| {
            let options = std::ffi::CString::new(options).expect("no zero byte");
            let flags = MountFlags::empty();
            rustix::mount::mount("overlay", copy.path(), "overlay", flags, Some(options.as_c_str()))
        };
        // Volatile: unmounting it does not write to disk what is deleted then. Linux before 5.10 does not know this.
        mount(&format!("{options},volatile"))
            .or_else(|_| mount(&options))
            .map_err(|e| failed(e.into()))?;
        Ok(copy)
    }

    fn path(&self) -> PathBuf {
        self.0.join(MERGED)
    }
}

impl Drop for WritableCopy {
    fn drop(&mut self) {
        unmount_copy(&self.0);
        if let Err(error) = creel_storage::remove_tree(&self.0) {
            tracing::warn!(%error, "a copy of a build's files could not be removed");
        }
    }
}

/// Unmounts a copy that was mounted below `place`, if there is one.
pub(super) fn unmount_copy(place: &Path) {
    while rustix::mount::unmount(place.join(MERGED), UnmountFlags::DETACH).is_ok() {}
}

impl Builds {
    /// Prepares the mounts of a step. Waits for cache mounts that another step has locked.
    pub(super) async fn step_mounts(
        self: &Arc<Self>,
        build: &Arc<Build>,
        session: &str,
        mut asked: Vec<StepMount>,
    ) -> Result<StepMounts> {
        let mut prepared = StepMounts::default();
        // Steps that lock several caches lock them in the same order, so that they never wait for each other.
        asked.sort_by(|a, b| a.id.cmp(&b.id));
        for mount in asked {
            match mount.r#type.as_str() {
                "bind" => self.bind_mount(build, mount, &mut prepared).await?,
                "cache" => self.cache_mount(build, mount, &mut prepared).await?,
                "tmpfs" => prepared.mounts.push(proto::Mount {
                    r#type: "tmpfs".into(),
                    target: mount.target,
                    tmpfs_size: mount.size,
                    // Unlike a container's, since builds execute what they unpack there.
                    tmpfs_options: vec!["exec".into()],
                    ..proto::Mount::default()
                }),
                "secret" => self.secret_mount(session, mount, &mut prepared).await?,
                "ssh" => self.ssh_mount(session, mount, &mut prepared).await?,
                other => {
                    let text =
                        format!("invalid type {other:?} of a mount: use bind, cache, tmpfs, secret or ssh");
                    return Err(EngineError::invalid(text));
                }
            }
        }
        Ok(prepared)
    }

    async fn bind_mount(
        &self,
        build: &Arc<Build>,
        mount: StepMount,
        prepared: &mut StepMounts,
    ) -> Result<()> {
        let (build, target, read_only) = (build.clone(), mount.target.clone(), mount.read_only);
        let (source, held) = blocking(move || {
            let source = mount.source.as_ref();
            let image = match source.and_then(|s| s.kind.as_ref()) {
                Some(file_source::Kind::Image(id)) if !read_only => Some(build.image(id)?),
                _ => None,
            };
            let (root, held): (PathBuf, Option<Held>) = match image {
                Some(image) => {
                    let root = build.files_root(image.as_ref())?;
                    (root.path.clone(), Some(Box::new(root)))
                }
                None if read_only => (build.source(source)?, None),
                None => {
                    let copy = WritableCopy::mount(&build.source(source)?, build.new_path())?;
                    (copy.path(), Some(Box::new(copy)))
                }
            };
            Ok((find_in(&root, &mount.source_path)?, held))
        })
        .await?;
        prepared.held.extend(held);
        prepared.mounts.push(bind(source, target, read_only));
        Ok(())
    }

    async fn cache_mount(
        &self,
        build: &Arc<Build>,
        mount: StepMount,
        prepared: &mut StepMounts,
    ) -> Result<()> {
        let from = match mount.source.as_ref().and_then(|source| source.kind.as_ref()) {
            Some(file_source::Kind::Image(id)) => id.as_str(),
            _ => "",
        };
        // Caches with another first content, owner or mode are other caches.
        let mut key = serde_json::json!([mount.id, from, mount.source_path]).to_string();
        if !from.is_empty() {
            // A cache without this suffix may have been filled from a damaged layer.
            key += " v2";
        }
        if !matches!((mount.uid, mount.gid, mount.mode), (0, 0, 0 | 0o755)) {
            key += &format!(" {}:{} {:o}", mount.uid, mount.gid, mount.mode);
        }
        if let Some(path) = prepared.caches.get(&key) {
            // A step does not wait for its own lock.
            let same = bind(path.clone(), mount.target, mount.read_only);
            prepared.mounts.push(same);
            return Ok(());
        }
        let description = format!("cached mount {} with id {:?}", mount.target, mount.id);
        let sharing = Sharing::parse(&mount.sharing)?;
        let directory = self
            .caches
            .acquire(&key, sharing, CACHE_KIND, &description)
            .await?;
        let (path, target, read_only) = (directory.path(), mount.target.clone(), mount.read_only);
        if directory.is_new {
            let (build, path) = (build.clone(), path.clone());
            let filled = blocking(move || fill_cache(&build, &mount, &path));
            if let Err(error) = filled.await {
                directory.discard();
                return Err(error);
            }
        }
        prepared.held.push(Box::new(directory));
        prepared.caches.insert(key, path.clone());
        prepared.mounts.push(bind(path, target, read_only));
        Ok(())
    }
}

pub(super) fn bind(source: PathBuf, target: String, read_only: bool) -> proto::Mount {
    proto::Mount {
        r#type: "bind".into(),
        source: source.to_string_lossy().into_owned(),
        target,
        read_only,
        ..proto::Mount::default()
    }
}

/// The path of a file in a root. Links are followed, but do not lead out of it.
fn find_in(root: &Path, path: &str) -> Result<PathBuf> {
    let inside = if path.is_empty() { "/" } else { path };
    let found = File::open(root).and_then(|root| open_in_root(&root, Path::new(inside), libc::O_PATH));
    let found = found.map_err(|e| match e.kind() {
        std::io::ErrorKind::NotFound => EngineError::invalid(format!("{inside:?}: not found")),
        _ => EngineError::io(format_args!("open {inside:?}"), e),
    })?;
    fs::read_link(format!("/proc/self/fd/{}", found.as_raw_fd()))
        .map_err(|e| EngineError::io(format_args!("open {inside:?}"), e))
}

/// Sets the owner and mode of a new cache mount, and copies its first content.
fn fill_cache(build: &Build, mount: &StepMount, path: &Path) -> Result<()> {
    let failed = |e| EngineError::io(format_args!("prepare the cache mount {}", mount.target), e);
    if mount.source.as_ref().is_some_and(has_files) {
        let source = find_in(&build.source(mount.source.as_ref())?, &mount.source_path)?;
        creel_storage::copy_tree(&source, path).map_err(failed)?;
    }
    let mode = if mount.mode == 0 {
        0o755
    } else {
        mount.mode & 0o7777
    };
    chown(path, Some(mount.uid), Some(mount.gid)).map_err(failed)?;
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(failed)
}

/// Whether a source is more than an empty root file system.
fn has_files(source: &FileSource) -> bool {
    match &source.kind {
        Some(file_source::Kind::Image(id)) => !id.is_empty(),
        Some(file_source::Kind::Files(_)) => true,
        None => false,
    }
}
