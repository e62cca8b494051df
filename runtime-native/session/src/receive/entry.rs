use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use creel_storage::entry_path;
use rustix::fs::{AtFlags, Dev, FileType, Gid, Mode, Timespec, Timestamps, Uid};

use crate::error::{Result, SessionError};
use crate::proto::filesync::{Stat, Xattr};
use crate::{file_mode, xattrs};

const MAX_PATH: usize = 4095;
const NANOS: i64 = 1_000_000_000;
const OWNER: (Option<Uid>, Option<Gid>) = (Some(Uid::ROOT), Some(Gid::ROOT));

/// A file as the client lists it, checked.
pub(super) struct Entry {
    /// Relative, without `.`, `..` and empty parts.
    pub path: Vec<u8>,
    pub kind: Kind,
    pub attributes: Attributes,
}

pub(super) enum Kind {
    Directory,
    /// Its content is not listed, and stays as it is.
    UnchangedDirectory,
    File {
        size: u64,
    },
    /// The path of an earlier entry.
    HardLink(Vec<u8>),
    Symlink(Vec<u8>),
    /// A device or a named pipe.
    Special(FileType, Dev),
}

impl Entry {
    pub fn new(stat: Stat) -> Result<Self> {
        check_path(&stat.path)?;
        let path = Vec::from(stat.path);
        let shown = || String::from_utf8_lossy(&path).into_owned();
        let (kind, mode) = file_mode::to_unix(stat.mode);
        let target = stat.linkname;
        let kind = match kind {
            Some(FileType::Directory) if stat.unchanged => Kind::UnchangedDirectory,
            Some(FileType::Directory) => Kind::Directory,
            Some(FileType::Symlink) => {
                if target.is_empty() || target.len() > MAX_PATH || target.contains(&0) {
                    let text = format!(
                        "the build client sent the link {:?} without a valid target",
                        shown()
                    );
                    return Err(SessionError::invalid(text));
                }
                Kind::Symlink(target.into())
            }
            Some(_) if !target.is_empty() => {
                check_path(&target)?;
                if !is_before(&target, &path) {
                    let target = String::from_utf8_lossy(&target);
                    let text = format!(
                        "the build client sent {:?} as a hard link to {target:?}, which is not an earlier file",
                        shown()
                    );
                    return Err(SessionError::invalid(text));
                }
                Kind::HardLink(target.into())
            }
            Some(FileType::RegularFile) => Kind::File {
                size: u64::try_from(stat.size).map_err(|_| {
                    SessionError::invalid(format!("the build client sent a negative size for {:?}", shown()))
                })?,
            },
            Some(FileType::Fifo) => Kind::Special(FileType::Fifo, 0),
            Some(kind) => {
                let number = |n: i64| {
                    u32::try_from(n).map_err(|_| {
                        let text =
                            format!("the build client sent an invalid device number for {:?}", shown());
                        SessionError::invalid(text)
                    })
                };
                let device = rustix::fs::makedev(number(stat.devmajor)?, number(stat.devminor)?);
                Kind::Special(kind, device)
            }
            None => {
                let text = format!(
                    "the build client sent {:?}, which is of a type that Linux does not have",
                    shown()
                );
                return Err(SessionError::invalid(text));
            }
        };
        let time = Timespec {
            tv_sec: stat.mod_time.div_euclid(NANOS),
            tv_nsec: stat.mod_time.rem_euclid(NANOS),
        };
        let attributes = Attributes {
            mode,
            time,
            xattrs: stat.xattrs,
        };
        Ok(Self {
            path,
            kind,
            attributes,
        })
    }
}

/// Splits a path into its directory and its name.
pub(super) fn split(path: &[u8]) -> (&[u8], &OsStr) {
    match path.iter().rposition(|b| *b == b'/') {
        Some(at) => (&path[..at], OsStr::from_bytes(&path[at + 1..])),
        None => (b"", OsStr::from_bytes(path)),
    }
}

/// For messages.
pub(super) fn as_path(path: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(path))
}

fn check_path(path: &[u8]) -> Result<()> {
    let valid = path.len() <= MAX_PATH
        && !path.contains(&0)
        && path
            .split(|b| *b == b'/')
            .all(|part| !matches!(part, b"" | b"." | b".."));
    if valid {
        return Ok(());
    }
    let name = String::from_utf8_lossy(&path[..path.len().min(MAX_PATH)]);
    let text = format!("the build client sent the invalid file name {name:?}");
    Err(SessionError::invalid(text))
}

/// Whether the client lists `a` before `b`: a directory's entries are sorted by name, and follow it at once.
fn is_before(a: &[u8], b: &[u8]) -> bool {
    a.split(|b| *b == b'/').lt(b.split(|b| *b == b'/'))
}

/// What a file has besides its content. The owner is always root.
#[derive(Default)]
pub(super) struct Attributes {
    /// The permissions, special bits included.
    pub mode: u32,
    pub time: Timespec,
    pub xattrs: Vec<Xattr>,
}

impl Attributes {
    fn times(&self) -> Timestamps {
        Timestamps {
            last_access: self.time,
            last_modification: self.time,
        }
    }

    /// For a new file after its content was written.
    pub fn set(&self, file: &File) -> rustix::io::Result<()> {
        let stat = rustix::fs::fstat(file)?;
        // Both calls are slower than a look at what the file has.
        let owned = (stat.st_uid, stat.st_gid) == (0, 0);
        if !owned {
            rustix::fs::fchown(file, OWNER.0, OWNER.1)?;
        }
        if !owned || stat.st_mode & 0o7777 != self.mode {
            rustix::fs::fchmod(file, Mode::from_raw_mode(self.mode))?;
        }
        xattrs::set(file, &self.xattrs);
        rustix::fs::futimens(file, &self.times())
    }

    /// For an entry of a directory, whatever it has. Nobody else may replace the entry meanwhile.
    pub fn update(&self, parent: &OwnedFd, name: &OsStr) -> rustix::io::Result<()> {
        let stat = rustix::fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        self.update_known(parent, name, &stat)
    }

    /// [`Attributes::update`] with what the entry has now.
    pub fn update_known(
        &self,
        parent: &OwnedFd,
        name: &OsStr,
        stat: &rustix::fs::Stat,
    ) -> rustix::io::Result<()> {
        let kind = FileType::from_raw_mode(stat.st_mode);
        let owned = (stat.st_uid, stat.st_gid) == (0, 0);
        if !owned {
            rustix::fs::chownat(parent, name, OWNER.0, OWNER.1, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        if kind != FileType::Symlink && (!owned || stat.st_mode & 0o7777 != self.mode) {
            let mode = Mode::from_raw_mode(self.mode);
            rustix::fs::chmodat(parent, name, mode, AtFlags::empty())?;
        }
        if matches!(kind, FileType::RegularFile | FileType::Directory) {
            xattrs::update(&entry_path(parent, name), &self.xattrs)?;
        }
        if !self.is_time_of(stat) {
            rustix::fs::utimensat(parent, name, &self.times(), AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(())
    }

    /// Whether the file was last changed at the listed time.
    pub fn is_time_of(&self, stat: &rustix::fs::Stat) -> bool {
        (stat.st_mtime, stat.st_mtime_nsec as i64) == (self.time.tv_sec, self.time.tv_nsec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &str, mode: u32, linkname: &str) -> Result<Entry> {
        Entry::new(Stat {
            path: path.to_owned().into(),
            mode,
            linkname: linkname.to_owned().into(),
            ..Stat::default()
        })
    }

    #[test]
    fn absolute_and_unnormalized_paths_are_rejected() {
        let long = "a/".repeat(2048) + "a";
        for path in [
            "", "/", "/x", "..", "../x", "a/../b", "a//b", "a/", "./a", "a/.", "a\0b", &long,
        ] {
            let error = entry(path, 0o644, "").err().expect(path);
            assert!(error.to_string().contains("invalid file name"), "{error}");
        }
        for path in ["a", "a/b", "..a", "a/...", "a b/\u{e4}"] {
            assert!(entry(path, 0o644, "").is_ok(), "{path}");
        }
    }

    #[test]
    fn hard_links_must_point_to_earlier_files() {
        assert!(entry("b", 0o644, "a/z").is_ok());
        assert!(entry("a-b", 0o644, "a/b").is_ok());
        for target in ["b", "c", "../a", "/a", "b/a"] {
            assert!(entry("b", 0o644, target).is_err(), "{target}");
        }
    }

    #[test]
    fn a_time_before_1970_has_positive_nanoseconds() {
        let stat = Stat {
            path: "a".into(),
            mod_time: -1,
            ..Stat::default()
        };
        let time = Entry::new(stat).unwrap().attributes.time;
        assert_eq!((time.tv_sec, time.tv_nsec), (-1, 999_999_999));
    }
}
