use std::collections::{HashMap, HashSet};
use std::ffi::{CString, OsStr};
use std::iter::Peekable;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::{Arc, Mutex, PoisonError};
use std::vec::IntoIter;

use creel_storage::{DiskReserve, entries, remove_tree_at};
use rustix::fs::{AtFlags, FileType, Mode};
use tokio::sync::mpsc;

use super::entry::{Attributes, Entry, Kind, as_path, split};
use super::root::Root;
use crate::error::{Result, SessionError};
use crate::proto::filesync::packet::Type;
use crate::proto::filesync::{Packet, Stat};

/// As deep as the storage driver takes trees.
const MAX_NESTING: usize = 512;
/// The maximum total size of the names and attributes that are kept until all files are there.
const MAX_REMEMBERED: usize = 256 << 20;
/// Disk space of an entry besides its content.
pub(super) const ENTRY: u64 = 4096;

/// A part of the client's list of files.
pub(super) struct Listing {
    pub stats: Vec<Stat>,
    /// Whether the list is complete.
    pub last: bool,
}

/// Files that were asked for, by the numbers that the client gives them.
pub(super) type Wanted = Mutex<HashMap<u32, WantedFile>>;

pub(super) struct WantedFile {
    pub path: Vec<u8>,
    pub size: u64,
    pub attributes: Attributes,
}

/// What is left to do when the list is complete.
#[derive(Default)]
pub(super) struct Plan {
    /// Their times change until all files are there.
    pub directories: Vec<(Vec<u8>, Attributes)>,
    /// Path and target, in the client's order.
    pub links: Vec<(Vec<u8>, Vec<u8>)>,
    /// How many files were asked for.
    pub requested: u64,
    /// All entries.
    pub entries: u64,
    /// Bytes of the files that were here already.
    pub kept: u64,
}

/// Compares the client's list with the directory: creates directories, links and devices, deletes what is not listed, and
/// asks for the content of new and changed files.
pub(super) struct Tree {
    /// The directory of the last entry and those above it, the root first.
    open: Vec<Directory>,
    /// Inodes of kept files with several names. A second file of the list gets its own.
    shared: HashSet<u64>,
    room: DiskReserve,
    remembered: usize,
    next: u32,
    fresh: Vec<(u32, WantedFile)>,
    plan: Plan,
}

struct Directory {
    path: Vec<u8>,
    fd: OwnedFd,
    /// The last name that the client listed here.
    last: Vec<u8>,
    /// What the directory had before, sorted, from there on.
    old: Peekable<IntoIter<(CString, FileType)>>,
}

impl Directory {
    fn new(path: Vec<u8>, fd: OwnedFd, mut old: Vec<(CString, FileType)>) -> Self {
        old.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Self {
            path,
            fd,
            last: Vec::new(),
            old: old.into_iter().peekable(),
        }
    }

    fn remove(&self, name: &OsStr) -> Result<()> {
        remove_tree_at(&self.fd, as_path(name.as_bytes())).map_err(|e| self.failed("remove", name, e))
    }

    /// Deletes old entries that come before `name`, all of them without a name. Returns the type of the old entry `name`.
    fn advance(&mut self, name: Option<&OsStr>) -> Result<Option<FileType>> {
        let name = name.map(OsStr::as_bytes);
        while let Some((old, kind)) = self
            .old
            .next_if(|(old, _)| name.is_none_or(|n| old.as_bytes() <= n))
        {
            if name == Some(old.as_bytes()) {
                return Ok(Some(kind));
            }
            self.remove(OsStr::from_bytes(old.as_bytes()))?;
        }
        Ok(None)
    }

    fn failed(&self, what: &str, name: &OsStr, error: rustix::io::Errno) -> SessionError {
        SessionError::file(what, &as_path(&self.path).join(name), error)
    }
}

impl Tree {
    pub fn new(root: &Root, room: DiskReserve) -> Result<Self> {
        let open = || {
            let fd = root.list(b"")?;
            let old = entries(&fd)?;
            Ok(Directory::new(Vec::new(), fd, old))
        };
        let root = open().map_err(|e: rustix::io::Errno| SessionError::io("list the directory", e))?;
        Ok(Self {
            open: vec![root],
            shared: HashSet::new(),
            room,
            remembered: 0,
            next: 0,
            fresh: Vec::new(),
            plan: Plan::default(),
        })
    }

    /// Blocks until the list is complete or its sender is dropped.
    pub fn run(
        mut self,
        root: &Root,
        mut listings: mpsc::Receiver<Listing>,
        wanted: &Arc<Wanted>,
        requests: &mpsc::UnboundedSender<Packet>,
    ) -> Result<Plan> {
        while let Some(listing) = listings.blocking_recv() {
            for stat in listing.stats {
                root.check()?;
                self.entry(Entry::new(stat)?)?;
            }
            let ids: Vec<u32> = self.fresh.iter().map(|(id, _)| *id).collect();
            self.plan.requested += ids.len() as u64;
            // The reply may come at once, so they are noted first.
            wanted
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .extend(self.fresh.drain(..));
            for id in ids {
                let packet = Packet {
                    r#type: Type::Req.into(),
                    id,
                    ..Packet::default()
                };
                // Without a receiver the transfer has ended, and so do the listings.
                let _ = requests.send(packet);
            }
            if listing.last {
                while let Some(mut directory) = self.open.pop() {
                    directory.advance(None)?;
                }
                return Ok(self.plan);
            }
        }
        Err(SessionError::closed("the transfer was stopped"))
    }

    fn entry(&mut self, entry: Entry) -> Result<()> {
        let Entry {
            path,
            kind,
            attributes,
        } = entry;
        let id = self.next;
        self.next = id
            .checked_add(1)
            .ok_or_else(|| SessionError::invalid("the build client sent too many files"))?;
        self.plan.entries += 1;
        let old = self.enter(&path)?;
        let directory = self.open.last_mut().expect("the root is open");
        let (_, name) = split(&path);
        let failed = |what: &str, e| SessionError::file(what, as_path(&path), e);
        let keeps = match &kind {
            Kind::Directory => old == Some(FileType::Directory),
            Kind::UnchangedDirectory if old == Some(FileType::Directory) => true,
            Kind::UnchangedDirectory => return Err(failed("keep", rustix::io::Errno::NOENT)),
            Kind::File { size } if old == Some(FileType::RegularFile) => {
                let stat = rustix::fs::statat(&directory.fd, name, AtFlags::SYMLINK_NOFOLLOW)
                    .map_err(|e| failed("read the attributes of", e))?;
                let same = stat.st_size as u64 == *size
                    && attributes.is_time_of(&stat)
                    && (stat.st_nlink == 1 || self.shared.insert(stat.st_ino));
                if same {
                    self.plan.kept += size;
                    return attributes
                        .update_known(&directory.fd, name, &stat)
                        .map_err(|e| failed("set the attributes of", e));
                }
                false
            }
            Kind::File { .. } => false,
            // Compared when all files are there.
            Kind::HardLink(_) => old != Some(FileType::Directory),
            Kind::Symlink(target) => {
                old == Some(FileType::Symlink)
                    && rustix::fs::readlinkat(&directory.fd, name, Vec::new())
                        .is_ok_and(|old| old.as_bytes() == target)
            }
            Kind::Special(kind, device) => {
                old == Some(*kind)
                    && rustix::fs::statat(&directory.fd, name, AtFlags::SYMLINK_NOFOLLOW)
                        .is_ok_and(|stat| stat.st_rdev == *device)
            }
        };
        if old.is_some() && !keeps {
            directory.remove(name)?;
        }
        let make = !keeps || old.is_none();
        if make {
            let room = self.room.take(ENTRY);
            room.map_err(|e| SessionError::file("create", as_path(&path), e))?;
        }
        let create = |e| failed("create", e);
        match kind {
            Kind::Directory => {
                if make {
                    let mode = Mode::from_raw_mode(0o700);
                    rustix::fs::mkdirat(&directory.fd, name, mode).map_err(create)?;
                }
                self.descend(path, attributes, make)?;
            }
            Kind::UnchangedDirectory => attributes.update(&directory.fd, name).map_err(create)?,
            Kind::File { size } => {
                self.remember(&path, &attributes)?;
                let file = WantedFile {
                    path,
                    size,
                    attributes,
                };
                self.fresh.push((id, file));
            }
            Kind::HardLink(target) => {
                self.remember(&path, &attributes)?;
                self.remember(&target, &attributes)?;
                self.plan.links.push((path, target));
            }
            Kind::Symlink(target) => {
                if make {
                    rustix::fs::symlinkat(as_path(&target), &directory.fd, name).map_err(create)?;
                }
                attributes.update(&directory.fd, name).map_err(create)?;
            }
            Kind::Special(kind, device) => {
                if make {
                    let mode = Mode::from_raw_mode(0o600);
                    rustix::fs::mknodat(&directory.fd, name, kind, mode, device).map_err(create)?;
                }
                attributes.update(&directory.fd, name).map_err(create)?;
            }
        }
        Ok(())
    }

    /// Makes the directory of `path` the last open one, and checks the order. Returns the type of what is at `path`.
    fn enter(&mut self, path: &[u8]) -> Result<Option<FileType>> {
        let (above, name) = split(path);
        let depth = self.open.iter().rposition(|d| d.path == above);
        let depth = depth.filter(|depth| self.open[*depth].last.as_slice() < name.as_bytes());
        let Some(depth) = depth else {
            let text = format!(
                "the build client sent {:?} out of order or without its directory",
                String::from_utf8_lossy(path)
            );
            return Err(SessionError::invalid(text));
        };
        while self.open.len() > depth + 1 {
            let mut left = self.open.pop().expect("longer than its depth");
            left.advance(None)?;
        }
        let directory = &mut self.open[depth];
        directory.last.clear();
        directory.last.extend_from_slice(name.as_bytes());
        directory.advance(Some(name))
    }

    /// Opens the directory of the last entry.
    fn descend(&mut self, path: Vec<u8>, attributes: Attributes, is_new: bool) -> Result<()> {
        self.remember(&path, &attributes)?;
        if self.open.len() > MAX_NESTING {
            let text = format!("the build client's directory has more than {MAX_NESTING} levels");
            return Err(SessionError::invalid(text));
        }
        let (_, name) = split(&path);
        let parent = &self.open.last().expect("the root is open").fd;
        let open = || {
            let fd = rustix::fs::openat(parent, name, creel_storage::READ_DIR, Mode::empty())?;
            let old = if is_new { Vec::new() } else { entries(&fd)? };
            Ok((fd, old))
        };
        let (fd, old) =
            open().map_err(|e: rustix::io::Errno| SessionError::file("open", as_path(&path), e))?;
        self.open.push(Directory::new(path.clone(), fd, old));
        self.plan.directories.push((path, attributes));
        Ok(())
    }

    fn remember(&mut self, path: &[u8], attributes: &Attributes) -> Result<()> {
        let xattrs = attributes.xattrs.iter().map(|x| x.key.len() + x.value.len());
        self.remembered += path.len() + xattrs.sum::<usize>();
        if self.remembered <= MAX_REMEMBERED {
            return Ok(());
        }
        let text = "the build client sent too many files: exclude some in .dockerignore";
        Err(SessionError::invalid(text))
    }
}
