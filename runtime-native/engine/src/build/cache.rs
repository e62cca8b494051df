//! Results from the build cache, and images made of results.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use creel_image::Step;
use creel_runtime::rootfs::open_in_root;

use crate::build::Builds;
use crate::error::{EngineError, Result};
use crate::ids;
use crate::images::image_error;
use crate::proto::{
    CreateImageRequest, FindStepRequest, ImportStepRequest, ReadFileReply, ReadFileRequest, RebaseRequest,
    StepRecord, StepResult,
};

/// Rejects keys that are not digests. An empty one stands for a step that is not cached.
fn check_key(key: &str) -> Result<()> {
    let hex = |letter: u8| letter.is_ascii_digit() || (b'a'..=b'f').contains(&letter);
    if key.is_empty() || (key.len() == 64 && key.bytes().all(hex)) {
        return Ok(());
    }
    Err(EngineError::invalid(format!(
        "invalid key {key:?} of a build step: 64 hexadecimal digits are needed"
    )))
}

/// What the image store records of a step.
pub(super) fn step_of(record: StepRecord) -> Result<Step> {
    let StepRecord {
        key,
        description,
        kind,
    } = record;
    check_key(&key)?;
    Ok(Step {
        key,
        description,
        kind,
        ..Step::default()
    })
}

impl Builds {
    /// The cached result of a step. Blocks.
    pub fn find_step(&self, request: &FindStepRequest) -> Result<StepResult> {
        let build = self.find(&request.build)?;
        check_key(&request.key)?;
        if request.key.is_empty() {
            return Ok(StepResult::default());
        }
        let store = self.images.store();
        let mut lease = store.shared_lease();
        let Some(image) = store.find_step(&request.key, &mut lease) else {
            return Ok(StepResult::default());
        };
        // Unpacked again after a power failure or a change of the storage driver.
        store.ensure_layers(&image, |_| {}).map_err(image_error)?;
        let config = match image.record.is_pulled_step() {
            true => serde_json::to_vec(&*image.config).unwrap_or_default(),
            false => Vec::new(),
        };
        Ok(StepResult {
            config,
            ..build.keep(image, lease)
        })
    }

    /// Puts the top layer of a result on top of another image. Blocks.
    pub fn rebase(&self, request: RebaseRequest) -> Result<StepResult> {
        let build = self.find(&request.build)?;
        let layers = build.image(&request.layer)?.map_or(0, |from| from.layers.len());
        self.import_step(ImportStepRequest {
            build: request.build,
            record: request.record,
            image: request.image,
            source: request.layer,
            layer: layers.saturating_sub(1) as u32,
            created_nanos: 0,
        })
    }

    /// Puts a layer of an image on top of another image, as the result of a step. Blocks.
    pub fn import_step(&self, request: ImportStepRequest) -> Result<StepResult> {
        let build = self.find(&request.build)?;
        let below = build.image(&request.image)?;
        let from = build.image(&request.source)?;
        let from =
            from.ok_or_else(|| EngineError::invalid("the result whose layer is to be used is missing"))?;
        let step = Step {
            created_nanos: request.created_nanos,
            ..step_of(request.record.unwrap_or_default())?
        };
        let store = self.images.store();
        let mut lease = store.shared_lease();
        let layer = request.layer as usize;
        let image = store
            .rebase_step(&ids::new_id(), &from, layer, below.as_ref(), step, &mut lease)
            .map_err(image_error)?;
        Ok(build.keep(image, lease))
    }

    /// Makes an image of a result. Returns its id. Blocks.
    pub fn create_image(self: &Arc<Self>, request: &CreateImageRequest) -> Result<String> {
        let build = self.find(&request.build)?;
        let layers = build.image(&request.layers)?;
        let store = self.images.store();
        let id = store
            .create_from(layers.as_ref(), &request.config, &request.names)
            .map_err(image_error)?
            .to_string();
        for name in &request.names {
            self.images.emit_tag(&id, name)?;
        }
        Ok(id)
    }

    /// Reads a small file of a source. Blocks.
    pub fn read_file(&self, request: &ReadFileRequest) -> Result<ReadFileReply> {
        let build = self.find(&request.build)?;
        let root = build.source(request.source.as_ref())?;
        let path = &request.path;
        let failed = |e| EngineError::io(format_args!("read {path}"), e);
        let root = File::open(root).map_err(failed)?;
        // Not blocking, so that a named pipe does not stop the engine.
        let flags = libc::O_RDONLY | libc::O_NONBLOCK | libc::O_NOCTTY;
        let file = match open_in_root(&root, Path::new(path), flags) {
            Ok(file) => file,
            Err(error) => match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP) => return Ok(ReadFileReply::default()),
                _ => return Err(failed(error)),
            },
        };
        if !file.metadata().map_err(failed)?.is_file() {
            return Err(EngineError::invalid(format!("{path} is not a regular file")));
        }
        let limit = u64::try_from(request.max_size).unwrap_or(0);
        let mut data = Vec::new();
        file.take(limit + 1).read_to_end(&mut data).map_err(failed)?;
        if data.len() as u64 > limit {
            return Err(EngineError::invalid(format!(
                "{path} exceeds maximum allowed size of {limit} bytes"
            )));
        }
        Ok(ReadFileReply { exists: true, data })
    }
}
