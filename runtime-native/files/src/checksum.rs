use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use creel_storage::files::{entry_path, xattrs};
use creel_storage::{Digest, Hasher};
use rustix::fs::{FileType, Stat};

use crate::content_cache::{ContentCache, FileVersion};
use crate::contents::{Job, is_portable, read_contents};
use crate::error::{FilesError, Result};
use crate::selection::{Selected, Selection, select};
use crate::walk::{Entry, Visitor, walk};

/// Changes whenever the digests of the same files do.
const FORMAT: &[u8] = b"creel files 1\0";

/// How many files are read at once, at most. Their directories stay open until then.
const MAX_JOBS: usize = 8192;
const MAX_DIRECTORIES: usize = 128;
const MAX_RECORDS: usize = 16 << 20;

/// The result of [`checksum`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checksum {
    pub digest: Digest,
    /// How many files and directories were selected.
    pub files: u64,
}

/// The digest of what `COPY` or `ADD` would copy: names in the target, types, modes, owners, targets of links, extended
/// attributes, device numbers and content, but no times. Hard links count as files of their own.
pub fn checksum(root: &Path, selection: &Selection, cache: &ContentCache) -> Result<Checksum> {
    let mut sum = Sum::new(cache);
    for selected in select(root, selection)? {
        sum.add(&selected)?;
    }
    sum.finish()
}

struct Sum<'a> {
    cache: &'a ContentCache,
    hasher: Hasher,
    /// Records of files, in which the digests of some contents are missing yet.
    records: Vec<u8>,
    /// These contents. A job's position is where its digest belongs.
    jobs: Vec<Job>,
    directories: usize,
    files: u64,
}

impl<'a> Sum<'a> {
    fn new(cache: &'a ContentCache) -> Self {
        let mut hasher = Hasher::new();
        hasher.update(FORMAT);
        Self {
            cache,
            hasher,
            records: Vec::new(),
            jobs: Vec::new(),
            directories: 0,
            files: 0,
        }
    }

    fn add(&mut self, selected: &Selected) -> Result<()> {
        // Otherwise a file could move from one source to the next.
        self.records
            .push(if selected.is_directory() { b'd' } else { b'f' });
        if selected.is_directory() {
            return walk(selected, self);
        }
        let location = &selected.location;
        self.file(&Entry {
            directory: &location.open_parent()?,
            name: location.name(),
            path: Path::new(selected.path.file_name().unwrap_or_default()),
            stat: &location.stat,
        })
    }

    fn text(&mut self, text: &[u8]) {
        self.records.extend((text.len() as u64).to_le_bytes());
        self.records.extend(text);
    }

    fn header(&mut self, path: &Path, stat: &Stat) {
        self.files += 1;
        self.text(path.as_os_str().as_bytes());
        for number in [stat.st_mode, stat.st_uid, stat.st_gid] {
            self.records.extend(number.to_le_bytes());
        }
    }

    fn attributes(&mut self, entry: &Entry<'_>) -> Result<()> {
        let attributes = xattrs(&entry_path(entry.directory, entry.name), false)
            .map_err(|e| FilesError::path("read the attributes of", entry.path, e))?;
        for (name, value) in attributes.iter().filter(|(name, _)| is_portable(name)) {
            self.text(name);
            self.text(value);
        }
        // No name is empty.
        self.text(b"");
        Ok(())
    }

    /// Reads the missing contents.
    fn flush(&mut self) -> Result<()> {
        for (position, digest) in read_contents(&self.jobs, self.cache)? {
            self.records[position..position + digest.len()].copy_from_slice(&digest);
        }
        self.jobs.clear();
        self.directories = 0;
        self.hasher.update(&self.records);
        self.records.clear();
        Ok(())
    }

    fn finish(mut self) -> Result<Checksum> {
        self.flush()?;
        Ok(Checksum {
            digest: self.hasher.finish(),
            files: self.files,
        })
    }
}

impl Visitor for Sum<'_> {
    fn file(&mut self, entry: &Entry<'_>) -> Result<()> {
        self.header(entry.path, entry.stat);
        match FileType::from_raw_mode(entry.stat.st_mode) {
            FileType::RegularFile => {
                let version = FileVersion::of(entry.stat);
                let known = self.cache.get(&version);
                if known.is_none() {
                    let last = self.jobs.last();
                    if last.is_none_or(|job| !Arc::ptr_eq(&job.directory, entry.directory)) {
                        self.directories += 1;
                    }
                    self.jobs.push(Job {
                        directory: Arc::clone(entry.directory),
                        name: entry.name.to_owned(),
                        path: entry.path.to_owned(),
                        size: entry.stat.st_size as u64,
                        position: self.records.len(),
                    });
                }
                self.records.extend(known.unwrap_or_default());
            }
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(entry.directory, entry.name, Vec::new())
                    .map_err(|e| FilesError::path("read", entry.path, e))?;
                self.text(target.as_bytes());
                self.attributes(entry)?;
            }
            _ => {
                self.records.extend(entry.stat.st_rdev.to_le_bytes());
                self.attributes(entry)?;
            }
        }
        if self.jobs.len() >= MAX_JOBS
            || self.directories >= MAX_DIRECTORIES
            || self.records.len() >= MAX_RECORDS
        {
            self.flush()?;
        }
        Ok(())
    }

    fn enter(&mut self, entry: &Entry<'_>, _: bool) -> Result<()> {
        self.header(entry.path, entry.stat);
        self.attributes(entry)
    }

    fn leave(&mut self, _: &Entry<'_>, _: bool) -> Result<()> {
        Ok(())
    }
}
