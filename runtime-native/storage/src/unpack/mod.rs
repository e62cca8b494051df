//! Unpacks the tar stream of one layer into a directory, and never outside of it.

mod directory;
mod root;

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::error::{ErrorKind, Result, StorageError};
use crate::owners::Owners;
use crate::tarstream::{EntryType, TarEntry, TarReader};
use crate::tree_walk::MAX_NESTING;
use crate::whiteout;
use directory::{Deferred, clear_xattrs};
use root::Root;

/// The maximum total size of the names that are stored while an archive is unpacked, which may contain unlimited
/// entries.
const MAX_REMEMBERED: usize = 256 << 20;

/// How whiteouts of the archive are represented on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Whiteouts {
    /// As a character device 0:0 or an opaque directory, for overlay.
    Overlay,
    /// By deleting the file: the directory contains a copy of the parent's content.
    Delete,
    /// Not at all: the archive is not a layer, so these are ordinary names.
    Names,
}

/// Settings for unpacking one layer.
pub(crate) struct Options<'a> {
    pub whiteouts: Whiteouts,
    /// The directories of the layers below, top first. They provide the owner, mode and attributes of directories
    /// that the archive implies but does not contain, and the targets of hard links.
    pub parents: &'a [PathBuf],
}

/// The result of unpacking.
#[derive(Debug, Default)]
pub(crate) struct Unpacked {
    pub bytes: u64,
}

/// Unpacks `stream` into `directory` and reads it to its end.
pub(crate) fn unpack(directory: &Path, stream: &mut dyn Read, options: &Options<'_>) -> Result<Unpacked> {
    let root = Root::open(directory, options.parents)?;
    let mut unpacker = Unpacker::new(root, options.whiteouts, Placement::default());
    unpacker.run(stream)?;
    Ok(unpacker.done)
}

/// Unpacks a layer into a directory that has the content of the layers below it.
pub fn apply_layer(directory: &Path, stream: &mut dyn Read) -> Result<()> {
    let options = Options {
        whiteouts: Whiteouts::Delete,
        parents: &[],
    };
    unpack(directory, stream, &options).map(drop)
}

/// Settings for extracting an archive into a container.
#[derive(Debug, Clone, Default)]
pub struct Placement {
    /// The existing directory to extract into, relative to the root.
    pub directory: PathBuf,
    /// Whether directories must not replace other files, nor the other way round.
    pub keep_kind: bool,
    /// Owner and group for all files, instead of those in the archive.
    pub owner: Option<(u32, u32)>,
    /// Converts the owners in the archive.
    pub owners: Option<Owners>,
}

/// Extracts an archive below the open directory `root`. Existing links are resolved like in a process with that root,
/// so they cannot lead outside, even if files are replaced meanwhile.
pub fn place(root: &OwnedFd, placement: &Placement, stream: &mut dyn Read) -> Result<()> {
    let root = Root::at(
        root.try_clone()
            .map_err(|e| StorageError::io("open the root", e))?,
    )?;
    let placement = Placement {
        directory: clean(placement.directory.as_os_str().as_bytes())?,
        ..placement.clone()
    };
    Unpacker::new(root, Whiteouts::Names, placement).run(stream)
}

struct Unpacker {
    root: Root,
    whiteouts: Whiteouts,
    placement: Placement,
    /// Paths from this layer, which its whiteouts do not delete. Used for `Whiteouts::Delete`.
    own: HashSet<PathBuf>,
    directories: HashMap<PathBuf, Deferred>,
    /// The total size of the names in `own` and `directories`.
    remembered: usize,
    done: Unpacked,
}

impl Unpacker {
    fn new(root: Root, whiteouts: Whiteouts, placement: Placement) -> Self {
        Self {
            root,
            whiteouts,
            placement,
            own: HashSet::new(),
            directories: HashMap::new(),
            remembered: 0,
            done: Unpacked::default(),
        }
    }

    fn run(&mut self, stream: &mut dyn Read) -> Result<()> {
        let bad = |e| StorageError::archive("invalid layer archive", e);
        let mut archive = TarReader::new(stream);
        while let Some(entry) = archive.next_entry().map_err(bad)? {
            self.entry(entry, &mut archive)?;
        }
        for (path, deferred) in self.directories.drain() {
            // A later entry may have replaced it.
            if let Ok(directory) = self.root.resolve(&path) {
                deferred
                    .apply(&directory)
                    .map_err(|e| StorageError::path("set attributes of", &path, e))?;
            }
        }
        std::io::copy(&mut archive.into_inner(), &mut std::io::sink()).map_err(bad)?;
        Ok(())
    }

    fn entry(&mut self, mut meta: TarEntry, data: &mut dyn Read) -> Result<()> {
        let kind = meta.kind;
        // Archives cannot set overlay's attributes: redirects and opaque marks are only created from whiteouts.
        meta.xattrs
            .retain(|(k, _)| !k.starts_with(b"trusted.overlay.") && !k.starts_with(b"user.overlay."));
        meta.xattrs.retain(|(key, _)| !crate::copy::is_creels(key));
        if let Some((uid, gid)) = self.placement.owner {
            (meta.uid, meta.gid) = (uid, gid);
        }
        if let Some(owners) = &self.placement.owners {
            (meta.uid, meta.gid) = owners.of((meta.uid, meta.gid));
        }
        let layer = self.whiteouts != Whiteouts::Names;
        let below = clean(&meta.path)?;
        if !layer && below.as_os_str().is_empty() {
            return Ok(());
        }
        let path = self.placement.directory.join(below);
        let Some(name) = path.file_name().map(OsStr::to_owned) else {
            if kind.is_dir() {
                // Not its owner and mode: archives of a private directory would lock out all other users.
                meta.xattrs.clear();
                self.directories
                    .insert(PathBuf::new(), Deferred::take_from(&mut meta));
            }
            return Ok(());
        };
        let directory = path.parent().unwrap_or(Path::new("")).to_owned();
        if layer
            && directory
                .iter()
                .any(|part| part.as_bytes().starts_with(whiteout::PRIVATE))
        {
            return Ok(());
        }
        if layer && let Some(hidden) = name.as_bytes().strip_prefix(whiteout::PREFIX) {
            return self.whiteout(&directory, hidden);
        }
        let parent = self.root.directory(&directory, self.whiteouts)?;
        if self.placement.keep_kind {
            self.root.check_kind(&parent, &name, kind.is_dir())?;
        }
        if !layer {
            self.root.check_not_mounted(&parent, &path, kind.is_dir())?;
        }
        self.root.take_room(&meta)?;
        if !layer && is_file(kind) {
            self.root.replace_file(&parent, &name, &mut meta, data)?;
            return Ok(());
        }
        let hid_lower = self.root.clear(&parent, &name, kind.is_dir(), self.whiteouts)?;
        match kind {
            EntryType::Directory => {
                self.root.make_directory(&parent, &name, hid_lower)?;
                if self.whiteouts == Whiteouts::Delete {
                    clear_xattrs(&parent, &name)
                        .map_err(|e| StorageError::path("set attributes of", &path, e))?;
                }
                let deferred = Deferred::take_from(&mut meta);
                self.root.set_metadata(&parent, &name, &meta, false)?;
                self.remembered += deferred.heap_size();
                self.directories.insert(path.clone(), deferred);
                self.remember(&path)?;
            }
            kind if is_file(kind) => {
                self.done.bytes += self.root.make_file(&parent, &name, &mut meta, data)?;
            }
            EntryType::Link => {
                let target = self.placement.directory.join(clean(&meta.link)?);
                self.root.make_link(&parent, &name, &target)?;
            }
            EntryType::Symlink => {
                self.root
                    .make_symlink(&parent, &name, OsStr::from_bytes(&meta.link))?;
                self.root.set_metadata(&parent, &name, &meta, true)?;
            }
            EntryType::Char | EntryType::Block | EntryType::Fifo => {
                self.root.make_node(&parent, &name, kind, &meta)?;
                self.root.set_metadata(&parent, &name, &meta, false)?;
            }
            other => {
                let text = format!(
                    "{}: unknown kind of archive entry {:?}",
                    path.display(),
                    other.as_byte() as char
                );
                return Err(StorageError::new(ErrorKind::InvalidArchive, text));
            }
        }
        if self.whiteouts == Whiteouts::Delete && self.own.insert(path.clone()) {
            self.remember(&path)?;
        }
        Ok(())
    }

    fn remember(&mut self, path: &Path) -> Result<()> {
        self.remembered += path.as_os_str().len() + size_of::<(PathBuf, Deferred)>();
        if self.remembered > MAX_REMEMBERED {
            let text = "the archive has too many names";
            return Err(StorageError::new(ErrorKind::InvalidArchive, text));
        }
        Ok(())
    }

    fn whiteout(&mut self, directory: &Path, hidden: &[u8]) -> Result<()> {
        let target = match whiteout::parse(hidden) {
            whiteout::Mark::Opaque => None,
            whiteout::Mark::Hides(name) => Some(name),
            whiteout::Mark::Private => return Ok(()),
            whiteout::Mark::Bad => {
                let text = format!("{}: whiteout without a name", directory.display());
                return Err(StorageError::new(ErrorKind::InvalidArchive, text));
            }
        };
        match self.whiteouts {
            Whiteouts::Names => Ok(()),
            Whiteouts::Overlay => {
                let parent = self.root.directory(directory, self.whiteouts)?;
                match target {
                    None => whiteout::set_opaque(&parent),
                    Some(name) => whiteout::hide(&parent, &name),
                }
                .map_err(|e| StorageError::path("write a whiteout in", directory, e))
            }
            Whiteouts::Delete => {
                // There is nothing to hide below a missing directory.
                let Some(parent) = self.root.existing_directory(directory)? else {
                    return Ok(());
                };
                self.root.forget();
                whiteout::delete(&parent, directory, target.as_deref(), &self.own)
                    .map_err(|e| StorageError::path("apply a whiteout in", directory, e))
            }
        }
    }
}

fn is_file(kind: EntryType) -> bool {
    matches!(
        kind,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse
    )
}

/// The path of an entry below the root: without a leading slash or `.`; a `..` cannot lead above the root.
pub(crate) fn clean(raw: &[u8]) -> Result<PathBuf> {
    let bad = |why: &str| {
        let text = format!("entry {:?} {why}", String::from_utf8_lossy(raw));
        StorageError::new(ErrorKind::InvalidArchive, text)
    };
    if raw.contains(&0) {
        return Err(bad("has a NUL in its name"));
    }
    let mut path = PathBuf::new();
    for part in raw.split(|b| *b == b'/') {
        match part {
            b"" | b"." => {}
            b".." => {
                if !path.pop() {
                    return Err(bad("leads outside of the layer"));
                }
            }
            part => path.push(OsStr::from_bytes(part)),
        }
    }
    if path.iter().count() > MAX_NESTING {
        return Err(bad("is nested too deeply"));
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_below_the_root() {
        assert_eq!(clean(b"./a//b/./c/").unwrap(), Path::new("a/b/c"));
        assert_eq!(clean(b"/etc/passwd").unwrap(), Path::new("etc/passwd"));
        assert_eq!(clean(b"a/../b").unwrap(), Path::new("b"));
        assert_eq!(clean(b"./").unwrap(), Path::new(""));
        assert!(clean(b"../x").is_err());
        assert!(clean(b"a/../../x").is_err());
        assert!(clean(b"a\0b").is_err());
        assert!(clean(&b"a/".repeat(600)).is_err());
    }
}
