//! Copies regular files. Small ones cost little but their system calls, so they get as few as possible.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;

use creel_storage::DiskReserve;
use creel_storage::files::{copy_content, file_xattrs};
use rustix::fs::{Gid, Mode, OFlags, Stat, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use crate::contents::is_portable;

const MAX_SMALL: i64 = 16 << 10;

/// Whether a file has no holes, and would gain little from a reflink.
pub(super) fn is_small(stat: &Stat) -> bool {
    stat.st_size <= MAX_SMALL && stat.st_blocks * 512 >= stat.st_size
}

/// Copies a file of any size. `wanted` has the attributes of the copy.
pub(super) fn copy(
    from: &OwnedFd,
    name: &OsStr,
    wanted: &Stat,
    to: &OwnedFd,
    new_name: &OsStr,
    room: &mut DiskReserve,
) -> io::Result<()> {
    let source = open(from, name)?;
    let file = copy_content(&source, to.as_fd(), new_name, room)?;
    set_attributes(&source, &file, wanted)
}

/// Copies a small file, for which the caller has reserved disk space.
pub(super) fn copy_small(from: &OwnedFd, name: &OsStr, wanted: &Stat, to: &OwnedFd) -> io::Result<()> {
    let mut source = File::from(open(from, name)?);
    let mut content = vec![0; wanted.st_size as usize];
    source.read_exact(&mut content)?;
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mode = Mode::from_raw_mode(wanted.st_mode & 0o777);
    let mut file = File::from(rustix::fs::openat(to, name, flags, mode)?);
    file.write_all(&content)?;
    set_attributes(&source, &file, wanted)
}

fn open(directory: &OwnedFd, name: &OsStr) -> rustix::io::Result<OwnedFd> {
    // A file that was replaced by a pipe meanwhile must not block.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    rustix::fs::openat(directory, name, flags, Mode::empty())
}

/// `file` is new, and has no setuid or setgid bit that a change of its owner could clear.
fn set_attributes(source: impl AsFd, file: &File, wanted: &Stat) -> io::Result<()> {
    let created = rustix::fs::fstat(file)?;
    if (created.st_uid, created.st_gid) != (wanted.st_uid, wanted.st_gid) {
        let owner = (Uid::from_raw(wanted.st_uid), Gid::from_raw(wanted.st_gid));
        rustix::fs::fchown(file, Some(owner.0), Some(owner.1))?;
    }
    if created.st_mode != wanted.st_mode {
        rustix::fs::fchmod(file, Mode::from_raw_mode(wanted.st_mode & 0o7777))?;
    }
    for (key, value) in file_xattrs(source)?.iter().filter(|(key, _)| is_portable(key)) {
        match rustix::fs::fsetxattr(file, OsStr::from_bytes(key), value, XattrFlags::empty()) {
            Ok(()) | Err(Errno::NOTSUP) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(rustix::fs::futimens(file, &times(wanted))?)
}

pub(super) fn times(stat: &Stat) -> Timestamps {
    Timestamps {
        last_access: Timespec {
            tv_sec: stat.st_atime as _,
            tv_nsec: stat.st_atime_nsec as _,
        },
        last_modification: Timespec {
            tv_sec: stat.st_mtime as _,
            tv_nsec: stat.st_mtime_nsec as _,
        },
    }
}
