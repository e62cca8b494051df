//! Properties of a source's files, for clients that look at a build's result.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use creel_runtime::rootfs::open_in_root;

use crate::build::Builds;
use crate::error::{EngineError, Result};
use crate::proto::{FileStat, ListFilesReply, ListFilesRequest};

/// The reply is one message.
const MAX_ENTRIES: usize = 10_000;

fn stat_of(name: String, metadata: &Metadata, link: String) -> FileStat {
    FileStat {
        name,
        mode: metadata.mode(),
        uid: metadata.uid(),
        gid: metadata.gid(),
        size: metadata.size() as i64,
        modified_nanos: metadata.mtime().saturating_mul(1_000_000_000) + metadata.mtime_nsec(),
        link,
    }
}

/// The files of an open directory, by name.
fn entries_of(directory: &File) -> io::Result<Vec<FileStat>> {
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(format!("/proc/self/fd/{}", directory.as_raw_fd()))? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let link = match metadata.is_symlink() {
            true => std::fs::read_link(entry.path())?.to_string_lossy().into_owned(),
            false => String::new(),
        };
        entries.push(stat_of(
            entry.file_name().to_string_lossy().into_owned(),
            &metadata,
            link,
        ));
        if entries.len() > MAX_ENTRIES {
            let text = format!("the directory has more than {MAX_ENTRIES} files");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
    }
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(entries)
}

impl Builds {
    /// A file, and the content of a directory. Links stay within the source. Blocks.
    pub fn list_files(&self, request: &ListFilesRequest) -> Result<ListFilesReply> {
        let build = self.find(&request.build)?;
        let root = build.source(request.source.as_ref())?;
        let path = Path::new(&request.path);
        let failed = |e| EngineError::io(format_args!("read {}", path.display()), e);
        let root = File::open(root).map_err(failed)?;
        let file = match open_in_root(&root, path, libc::O_PATH) {
            Ok(file) => file,
            Err(error) => match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP) => return Ok(ListFilesReply::default()),
                _ => return Err(failed(error)),
            },
        };
        let metadata = file.metadata().map_err(failed)?;
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let entries = match metadata.is_dir() {
            true => entries_of(&file).map_err(failed)?,
            false => Vec::new(),
        };
        Ok(ListFilesReply {
            file: Some(stat_of(name, &metadata, String::new())),
            entries,
        })
    }
}
