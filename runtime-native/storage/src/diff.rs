//! Writes a container's writable layer as a layer archive.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::Stat;
use tar::{EntryType, Header};

use crate::archive::ArchiveWriter;
use crate::error::{Result, StorageError};
use crate::walk::{Sizes, Visitor};
use crate::whiteout::{OPAQUE_NAME, PREFIX};

/// Settings of a layer's archive.
pub(crate) struct DiffOptions<'a> {
    /// Paths that are skipped, but not the files in such directories.
    pub leave_out: &'a [PathBuf],
    /// Later modification times become this one, in seconds since 1970.
    pub max_mtime: Option<i64>,
    /// Whether the container may still be running.
    pub is_live: bool,
}

/// Writes the changes that `walk` reports, with whiteouts for deleted files. Returns the size of the files in bytes.
pub(crate) fn write(
    out: &mut dyn Write,
    options: DiffOptions<'_>,
    walk: impl FnOnce(&mut dyn Visitor) -> Result<()>,
) -> Result<u64> {
    let mut archive = ArchiveWriter::new(out);
    archive.max_mtime = options.max_mtime;
    archive.is_live = options.is_live;
    let mut layer = Layer {
        archive,
        leave_out: options.leave_out,
        sizes: Sizes::default(),
    };
    walk(&mut layer)?;
    let ended = layer.archive.finish();
    ended.map_err(|e| StorageError::io("write a layer", e))?;
    Ok(layer.sizes.usage().bytes)
}

struct Layer<'a> {
    archive: ArchiveWriter<'a>,
    leave_out: &'a [PathBuf],
    sizes: Sizes,
}

impl Visitor for Layer<'_> {
    fn entry(&mut self, dir: &OwnedFd, name: &OsStr, path: &Path, stat: &Stat) -> io::Result<()> {
        if self.leave_out.iter().any(|out| out == path) {
            return Ok(());
        }
        if name.as_bytes().starts_with(PREFIX) {
            let text = format!(
                "{}: layers cannot contain names that begin with .wh., which delete other files; rename it",
                path.display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidFilename, text));
        }
        self.sizes.entry(dir, name, path, stat)?;
        match self.archive.append(dir, name, path, stat) {
            // The container may be running and may have removed the file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    fn deleted(&mut self, path: &Path) -> io::Result<()> {
        let mut name = PREFIX.to_vec();
        name.extend(path.file_name().unwrap_or_default().as_bytes());
        let path = path.with_file_name(OsStr::from_bytes(&name));
        let mut header = Header::new_ustar();
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0);
        header.set_size(0);
        self.archive
            .finish_header(header, &path, None, &[], &mut io::empty())
    }

    fn opaque(&mut self, path: &Path, stat: &Stat) -> io::Result<()> {
        let path = path.join(OPAQUE_NAME);
        self.archive.append_header(&path, EntryType::Regular, stat, &[])
    }
}
