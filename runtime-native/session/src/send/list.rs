use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use creel_storage::entry_path;
use creel_storage::files::TreeWalk;
use rustix::fs::{AtFlags, FileType};
use tokio::sync::mpsc;

use super::files::Files;
use crate::error::{Result, SessionError};
use crate::proto::filesync::packet::Type;
use crate::proto::filesync::{Packet, Stat};
use crate::{file_mode, xattrs};

const NANOS: i64 = 1_000_000_000;

/// Sends the attributes of all files below the root, each directory before its entries, which are sorted by name.
pub(super) fn list(files: &Files, packets: &mpsc::Sender<Packet>, max_time: Option<i64>) -> Result<()> {
    let root = files.root.try_clone();
    let root = root.map_err(|e| SessionError::io("open the directory", e))?;
    let mut walk =
        TreeWalk::new(root, Path::new(""), ()).map_err(|e| SessionError::io("list the directory", e))?;
    let mut linked = HashMap::new();
    let mut id = 0;
    while let Some(entry) = walk.next_entry() {
        let path = &entry.path;
        let failed = |e| SessionError::file("read the attributes of", path, e);
        let (kind, mut stat) = stat_of(&entry.directory, &entry.name, path, &mut linked).map_err(failed)?;
        if kind == FileType::Socket {
            continue;
        }
        if let Some(limit) = max_time {
            stat.mod_time = stat.mod_time.min(limit.saturating_mul(NANOS));
        }
        if kind == FileType::RegularFile {
            files.add(id, path.clone());
        }
        if kind == FileType::Directory {
            let below = entry.open_directory().map_err(std::io::Error::from);
            below
                .and_then(|below| walk.enter(below, path, ()))
                .map_err(|e| SessionError::file("list", path, e))?;
        }
        if packets.blocking_send(packet(Some(stat))).is_err() {
            return Ok(());
        }
        id += 1;
    }
    // If this fails, the call has ended, and says why.
    let _ = packets.blocking_send(packet(None));
    Ok(())
}

fn packet(stat: Option<Stat>) -> Packet {
    Packet {
        r#type: Type::Stat.into(),
        stat,
        ..Packet::default()
    }
}

/// `linked` has the paths of files with several names, by inode.
fn stat_of(
    directory: &OwnedFd,
    name: &OsStr,
    path: &Path,
    linked: &mut HashMap<(u64, u64), PathBuf>,
) -> rustix::io::Result<(FileType, Stat)> {
    let found = rustix::fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
    let kind = FileType::from_raw_mode(found.st_mode);
    let mut stat = Stat {
        path: path.as_os_str().as_bytes().to_vec().into(),
        mode: file_mode::from_unix(kind, found.st_mode),
        uid: found.st_uid,
        gid: found.st_gid,
        mod_time: found.st_mtime.saturating_mul(NANOS) + found.st_mtime_nsec as i64,
        ..Stat::default()
    };
    match kind {
        FileType::Directory => {}
        FileType::Symlink => {
            let target = rustix::fs::readlinkat(directory, name, Vec::new())?;
            stat.linkname = target.into_bytes().into();
        }
        _ => {
            stat.size = found.st_size;
            if matches!(kind, FileType::BlockDevice | FileType::CharacterDevice) {
                stat.devmajor = rustix::fs::major(found.st_rdev).into();
                stat.devminor = rustix::fs::minor(found.st_rdev).into();
            }
            if found.st_nlink > 1 {
                let inode = (found.st_dev, found.st_ino);
                let first = linked.entry(inode).or_insert_with(|| path.to_owned());
                if first != path {
                    stat.linkname = first.as_os_str().as_bytes().to_vec().into();
                    stat.size = 0;
                }
            }
        }
    }
    if matches!(kind, FileType::RegularFile | FileType::Directory) {
        stat.xattrs = xattrs::read(&entry_path(directory, name))?;
    }
    Ok((kind, stat))
}
