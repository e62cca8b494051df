//! Executes `RUN` steps.

use std::path::Path;
use std::sync::Arc;

use creel_image::Image;
use creel_shim::protocol::AttachRequest;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::UnixStream;

use super::cache::step_of;
use super::container::StepContainer;
use super::handle::Build;
use super::mount_points::MissingPaths;
use super::reply::{BuildReplies, Replies};
use crate::blocking::blocking;
use crate::build::Builds;
use crate::container::rootfs::base_layer;
use crate::error::storage_error;
use crate::error::{EngineError, Result};
use crate::images::image_error;
use crate::proto::{BuildOutput, RunStepRequest, StepRecord, StepResult, build_reply::Kind};
use crate::spawn::spawn;

/// The size of the header before each piece of output.
const FRAME_HEADER: usize = 8;

impl Builds {
    /// Executes a command on an image, and makes a layer of the files that it has written.
    pub fn run(self: &Arc<Self>, request: RunStepRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        self.operation(&build, |builds, build, replies| async move {
            builds.run_step(build, request, replies).await
        })
    }

    async fn run_step(
        self: Arc<Self>,
        build: Arc<Build>,
        request: RunStepRequest,
        replies: Replies,
    ) -> Result<Kind> {
        let mut spec = request.spec.unwrap_or_default();
        if !request.user.is_empty() {
            spec.user = request.user;
        }
        let has_memory_limit = spec.resources.as_ref().is_some_and(|limits| limits.memory > 0);
        let prepared = self.step_mounts(&build, &request.session, request.mounts).await?;
        spec.mounts.extend(prepared.mounts);
        spec.files.extend(prepared.files);
        spec.env.extend(prepared.env);
        let (builds, of, id) = (self.clone(), build.clone(), request.image);
        let (image, step, missing) = blocking(move || {
            let image = of.image(&id)?;
            let step = builds.create_step_container(image.as_ref(), prepared.held, spec)?;
            let missing = builds.missing_mount_points(&step)?;
            Ok((image, step, missing))
        })
        .await?;
        replies.send(Kind::Container(step.container.id.clone())).await;
        let exit_code = self.run_until_exit(&step, &replies).await?;
        // A shell may ignore that a child was killed, and its incomplete layer would be cached. Under a limit that the user has
        // set, the exit code alone decides, as in Docker.
        if step.container.state().oom_killed && (exit_code != 0 || !has_memory_limit) {
            return Ok(Kind::OomExitCode(exit_code));
        }
        if exit_code != 0 {
            return Ok(Kind::ExitCode(exit_code));
        }
        let max_mtime = (request.max_mtime_seconds > 0).then_some(request.max_mtime_seconds);
        let builds = self.clone();
        let result = blocking(move || {
            if !missing.is_empty() {
                builds.remove_mount_points(&step, &missing)?;
            }
            let record = request.record.unwrap_or_default();
            builds.commit_step(&build, &step.container.id, image.as_ref(), record, max_mtime)
        });
        Ok(Kind::Result(result.await?))
    }

    /// Starts a step's container, and sends its output until it exits. Returns the exit code.
    async fn run_until_exit(self: &Arc<Self>, step: &StepContainer, replies: &Replies) -> Result<i32> {
        let container = &step.container;
        let mut watched = container.watch();
        let output = container.attach_at_start(AttachRequest {
            stdout: true,
            stderr: true,
            ..AttachRequest::default()
        });
        // A start is always completed, even if the build ends meanwhile: then the container is killed.
        let (builds, starting) = (self.clone(), container.clone());
        let started = spawn(async move {
            let _operation = starting.operation.lock().await;
            builds.containers.start_if_stopped(&starting).await
        });
        started
            .await
            .map_err(|e| EngineError::internal(format!("starting a build step ended unexpectedly: {e}")))??;
        if let Ok(stream) = output.await {
            send_output(stream, replies).await;
        }
        let ended = watched.wait_for(|watched| watched.exits > 0).await;
        let ended =
            ended.map_err(|_| EngineError::internal("the container of a build step has disappeared"))?;
        Ok(ended.exit_code)
    }

    /// The mount points that the runtime will have to create for a step. Blocks.
    fn missing_mount_points(&self, step: &StepContainer) -> Result<MissingPaths> {
        let definition = step.container.definition();
        let rootfs = self.storage.mount(&step.container.id).map_err(storage_error)?;
        let mounts = definition.mounts.iter().map(|mount| Path::new(&mount.target));
        let files = definition.spec.files.iter().map(|file| Path::new(&file.target));
        // A file system in memory is mounted on /dev, so nothing is created below it.
        let usual = base_layer::paths().filter(|path| path.parent() != Some(Path::new("dev")));
        let mut targets: Vec<&Path> = usual.collect::<Vec<_>>();
        targets.extend(mounts.chain(files));
        MissingPaths::find(&rootfs, targets)
            .map_err(|e| EngineError::io(format_args!("look at {}", rootfs.display()), e))
    }

    fn remove_mount_points(&self, step: &StepContainer, missing: &MissingPaths) -> Result<()> {
        let id = &step.container.id;
        let rootfs = self.storage.mount(id).map_err(storage_error)?;
        let removed = missing.remove(&rootfs);
        self.storage.release(id).map_err(storage_error)?;
        removed.map_err(|e| EngineError::io("remove the mount points of a build step", e))
    }

    /// Makes a layer of what was written to a root file system, and keeps it until the build ends. Blocks.
    pub(super) fn commit_step(
        &self,
        build: &Build,
        root: &str,
        below: Option<&Image>,
        record: StepRecord,
        max_mtime: Option<i64>,
    ) -> Result<StepResult> {
        let store = self.images.store();
        let mut lease = store.shared_lease();
        let image = store
            .commit_step(root, below, step_of(record)?, max_mtime, &mut lease)
            .map_err(image_error)?;
        Ok(build.keep(image, lease))
    }
}

/// Sends the output of a container, which comes in Docker's frames, until it ends.
async fn send_output(stream: UnixStream, replies: &Replies) {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    let mut header = [0; FRAME_HEADER];
    while stream.read_exact(&mut header).await.is_ok() {
        let length = u32::from_be_bytes([header[4], header[5], header[6], header[7]]);
        let mut data = vec![0; length as usize];
        if stream.read_exact(&mut data).await.is_err() {
            return;
        }
        let output = BuildOutput {
            stream: header[0].into(),
            data,
        };
        replies.send(Kind::Output(output)).await;
    }
}
