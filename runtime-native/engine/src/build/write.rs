//! `COPY`, `ADD`, `WORKDIR` and here-documents: files written to a root file system without a process.

use std::path::Path;
use std::sync::Arc;

use creel_files::{CopyOptions, FilesError, InlineFile, Selection, checksum, copy};

use super::handle::Build;
use super::reply::BuildReplies;
use crate::blocking::blocking;
use crate::build::Builds;
use crate::error::storage_error;
use crate::error::{EngineError, ErrorCode, Result};
use crate::proto::{
    self, ChecksumReply, ChecksumRequest, CopyFiles, FileAction, StepResult, WriteFilesRequest, build_reply,
    file_action::Kind, file_source,
};

/// Converts an error of creel-files.
pub(super) fn files_error(error: FilesError) -> EngineError {
    use creel_files::ErrorKind as K;
    let code = match error.kind() {
        K::NotFound | K::InvalidArgument | K::ChecksumMismatch => ErrorCode::InvalidParameter,
        K::InvalidArchive => ErrorCode::InvalidArchive,
        K::NoSpace => ErrorCode::DiskFull,
        K::Unauthorized => ErrorCode::RegistryLoginRequired,
        K::Unavailable => ErrorCode::RegistryUnavailable,
        K::Unsupported => ErrorCode::Unsupported,
        K::Io => ErrorCode::Internal,
    };
    EngineError::new(code, error.to_string())
}

fn selection_of(selection: &proto::Selection) -> Selection {
    Selection {
        paths: selection.paths.clone(),
        exclude: selection.exclude.clone(),
        parents: selection.parents,
    }
}

fn given(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn missing(what: &str) -> EngineError {
    EngineError::invalid(format!("{what} is missing"))
}

impl Builds {
    /// The digest of selected files. Blocks.
    pub fn checksum(&self, request: &ChecksumRequest) -> Result<ChecksumReply> {
        let build = self.find(&request.build)?;
        let selection = request
            .selection
            .as_ref()
            .ok_or_else(|| missing("the selection"))?;
        let root = build.source(selection.source.as_ref())?;
        let sum = checksum(&root, &selection_of(selection), &self.contents).map_err(files_error)?;
        Ok(ChecksumReply {
            digest: sum.digest.to_string(),
            files: sum.files as i64,
        })
    }

    /// Writes files on top of an image, and makes a layer of them.
    pub fn write_files(self: &Arc<Self>, request: WriteFilesRequest) -> Result<BuildReplies> {
        let build = request.build.clone();
        self.operation(&build, |builds, build, _| async move {
            let result = blocking(move || builds.write_layer(&build, request));
            Ok(build_reply::Kind::Result(result.await?))
        })
    }

    fn write_layer(&self, build: &Build, request: WriteFilesRequest) -> Result<StepResult> {
        let below = build.image(&request.image)?;
        let root = build.files_root(below.as_ref())?;
        for action in &request.actions {
            if build.has_ended() {
                return Err(super::reply::canceled());
            }
            write(build, &root.path, action)?;
        }
        self.storage.release(root.id()).map_err(storage_error)?;
        let max_mtime = (request.max_mtime_seconds > 0).then_some(request.max_mtime_seconds);
        let record = request.record.unwrap_or_default();
        self.commit_step(build, root.id(), below.as_ref(), record, max_mtime)
    }
}

fn write(build: &Build, root: &Path, action: &FileAction) -> Result<()> {
    match &action.kind {
        Some(Kind::Copy(action)) => copy_files(build, root, action),
        Some(Kind::Directory(directory)) => {
            let mode = if directory.mode == 0 {
                0o755
            } else {
                directory.mode
            };
            let owner = given(&directory.owner);
            creel_files::make_directory(root, &directory.path, owner.as_deref(), mode).map_err(files_error)
        }
        Some(Kind::File(file)) => {
            let name = match file.name.as_str() {
                // The path names the file itself.
                "" => Path::new(&file.path)
                    .file_name()
                    .unwrap_or_default()
                    .to_string_lossy(),
                name => name.into(),
            };
            let file = InlineFile {
                path: file.path.clone(),
                name: name.into_owned(),
                data: file.data.clone(),
                owner: given(&file.owner),
                mode: given(&file.mode),
            };
            creel_files::write_inline_file(root, &file).map_err(files_error)
        }
        None => Err(missing("the action on files")),
    }
}

fn copy_files(build: &Build, root: &Path, action: &CopyFiles) -> Result<()> {
    let selection = action
        .selection
        .as_ref()
        .ok_or_else(|| missing("the selection"))?;
    let source = selection.source.as_ref();
    let from_image = matches!(
        source.and_then(|source| source.kind.as_ref()),
        Some(file_source::Kind::Image(_))
    );
    let options = CopyOptions {
        target: action.target.clone(),
        owner: given(&action.owner),
        // Files of a context belong to whoever built it, which means nothing in an image.
        keep_owners: from_image,
        mode: given(&action.mode),
        unpack: action.unpack,
        unpack_only: action.unpack_only,
    };
    copy(&build.source(source)?, &selection_of(selection), root, &options).map_err(files_error)
}
