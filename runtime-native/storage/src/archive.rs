//! Writes files as a tar archive: owners, modes, times, extended attributes, hard links, devices, holes.

mod sparse;

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use tar::{Builder, EntryType, Header, UstarHeader};

use crate::copy;
use crate::owners::Owners;
use crate::tarstream::xattr_key;
use crate::tree::{READ_DIR, entry_path};
use crate::tree_walk::TreeWalk;
use crate::walk::open_child;

const MAX_READ: u64 = 256 << 10;

/// Virtual file systems of the kernel: they are archived as empty directories.
const KERNEL: [u32; 9] = [
    0x9fa0,      // proc
    0x6265_6572, // sysfs
    0x0027_e0eb, // cgroup
    0x6367_7270, // cgroup2
    0x1cd1,      // devpts
    0x1980_0202, // mqueue
    0x6462_6720, // debugfs
    0x7472_6163, // tracefs
    0x7363_6673, // securityfs
];

/// Whether an open file is on a virtual file system such as /proc.
pub fn of_the_kernel(file: &OwnedFd) -> io::Result<bool> {
    Ok(KERNEL.contains(&(rustix::fs::fstatfs(file)?.f_type as u32)))
}

/// Writes the file `name` of the open directory `dir`, with everything below it, as an archive in which it is named
/// `path`. File owners are converted by `owners`. Follows no links.
pub fn write_archive(
    dir: &OwnedFd,
    name: &OsStr,
    path: &Path,
    owners: Option<Owners>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut writer = ArchiveWriter::new(out);
    writer.owners = owners;
    if let Some(directory) = writer.entry(dir, name, path)? {
        writer.children(directory, path)?;
    }
    writer.finish()
}

/// Writes everything below the open directory `root` as an archive. File owners are converted by `owners`. Modification
/// times after `max_mtime`, in seconds since 1970, become that time.
pub fn write_root(
    root: &OwnedFd,
    owners: Option<Owners>,
    max_mtime: Option<i64>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut writer = ArchiveWriter::new(out);
    writer.owners = owners;
    writer.max_mtime = max_mtime;
    let root = open_child(root, OsStr::new("."), READ_DIR)?;
    writer.children(root, Path::new(""))?;
    writer.finish()
}

/// An archive that is being written. It fails if a file shrinks while it is read.
pub(crate) struct ArchiveWriter<'a> {
    /// Never dropped: that would write the end of the archive, and make one that has failed look complete.
    archive: ManuallyDrop<Builder<&'a mut dyn Write>>,
    links: HashMap<(u64, u64), PathBuf>,
    owners: Option<Owners>,
    /// Later modification times become this one, in seconds since 1970.
    pub(crate) max_mtime: Option<i64>,
    /// Whether a container may replace or resize files meanwhile.
    pub(crate) is_live: bool,
}

/// Stands for the end of a file that has shrunk, after its size was written in the header.
struct LostEnd<'a>(&'a Path);

impl io::Read for LostEnd<'_> {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        let text = format!("{} shrank while it was read", self.0.display());
        Err(io::Error::other(text))
    }
}

impl<'a> ArchiveWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> Self {
        Self {
            archive: ManuallyDrop::new(Builder::new(out)),
            links: HashMap::new(),
            owners: None,
            max_mtime: None,
            is_live: true,
        }
    }

    fn header(&self, kind: EntryType, stat: &Stat) -> Header {
        let mut header = header_of(kind, stat);
        if let Some(owners) = &self.owners {
            let (user, group) = owners.of((stat.st_uid, stat.st_gid));
            header.set_uid(user.into());
            header.set_gid(group.into());
        }
        if let Some(max_mtime) = self.max_mtime {
            set_mtime(&mut header, stat.st_mtime.min(max_mtime));
        }
        header
    }

    /// Writes the end of the archive.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.archive.finish()
    }

    /// Writes one file, unless it has vanished. Returns it if it is a directory whose entries belong in the archive.
    fn entry(&mut self, dir: &OwnedFd, name: &OsStr, path: &Path) -> io::Result<Option<OwnedFd>> {
        let stat = match rustix::fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => stat,
            // The container may be running and may have removed the file.
            Err(Errno::NOENT) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        match self.append(dir, name, path, &stat) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        }
        if FileType::from_raw_mode(stat.st_mode) != FileType::Directory {
            return Ok(None);
        }
        match open_child(dir, name, READ_DIR) {
            Ok(child) => Ok((!of_the_kernel(&child)?).then_some(child)),
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Writes everything below a directory.
    fn children(&mut self, dir: OwnedFd, path: &Path) -> io::Result<()> {
        let mut walk = TreeWalk::new(dir, path, ())?;
        while let Some(entry) = walk.next_entry() {
            if let Some(child) = self.entry(&entry.directory, &entry.name, &entry.path)? {
                walk.enter(child, &entry.path, ())?;
            }
        }
        Ok(())
    }

    /// Writes one file; for a directory, without its entries.
    pub(crate) fn append(&mut self, dir: &OwnedFd, name: &OsStr, path: &Path, stat: &Stat) -> io::Result<()> {
        let kind = FileType::from_raw_mode(stat.st_mode);
        let file = (kind == FileType::RegularFile).then(|| match self.is_live {
            true => open_regular(dir, name),
            false => Ok(open_child(dir, name, OFlags::RDONLY | OFlags::NONBLOCK)?.into()),
        });
        let file = file.transpose()?;
        let attributes = match &file {
            Some(file) => copy::file_xattrs(file)?,
            None => copy::xattrs(&entry_path(dir, name), false)?,
        };
        let attributes: Vec<_> = attributes
            .into_iter()
            .filter(|(key, _)| !key.starts_with(b"trusted.overlay.") && !key.starts_with(b"security.selinux"))
            .filter(|(key, _)| !copy::is_creels(key))
            .collect();
        if kind != FileType::Directory && stat.st_nlink > 1 {
            if let Some(first) = self.links.get(&(stat.st_dev, stat.st_ino)).cloned() {
                let header = self.header(EntryType::Link, stat);
                let target = first.as_os_str().as_bytes().to_vec();
                // dockerd sets the owner again for each link, which clears the capabilities unless they are repeated.
                return self.finish_header(header, path, Some(&target), &attributes, &mut io::empty());
            }
            self.links.insert((stat.st_dev, stat.st_ino), path.to_owned());
        }
        if let Some(file) = file {
            let size = match self.is_live {
                true => file.metadata()?.len(),
                false => stat.st_size as u64,
            };
            let mut header = self.header(EntryType::Regular, stat);
            if let Some(map) = sparse::map(&file, size)? {
                return self.finish_sparse(header, path, &map, &attributes, &file);
            }
            let mut data = io::Read::take(io::Read::chain(file, LostEnd(path)), size);
            header.set_size(size);
            return self.finish_header(header, path, None, &attributes, &mut data);
        }
        match kind {
            FileType::Directory => self.append_header(path, EntryType::Directory, stat, &attributes),
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(dir, name, Vec::new())?;
                let header = self.header(EntryType::Symlink, stat);
                self.finish_header(
                    header,
                    path,
                    Some(target.to_bytes()),
                    &attributes,
                    &mut io::empty(),
                )
            }
            FileType::CharacterDevice => self.append_header(path, EntryType::Char, stat, &attributes),
            FileType::BlockDevice => self.append_header(path, EntryType::Block, stat, &attributes),
            FileType::Fifo => self.append_header(path, EntryType::Fifo, stat, &attributes),
            // A socket is useless without the process that listens on it.
            _ => Ok(()),
        }
    }

    pub(crate) fn append_header(
        &mut self,
        path: &Path,
        kind: EntryType,
        stat: &Stat,
        attributes: &[(Vec<u8>, Vec<u8>)],
    ) -> io::Result<()> {
        self.finish_header(self.header(kind, stat), path, None, attributes, &mut io::empty())
    }

    /// Writes an entry whose header is complete except for the names.
    pub(crate) fn finish_header(
        &mut self,
        mut header: Header,
        path: &Path,
        link: Option<&[u8]>,
        attributes: &[(Vec<u8>, Vec<u8>)],
        data: &mut dyn io::Read,
    ) -> io::Result<()> {
        let mut name = path.as_os_str().as_bytes().to_vec();
        if header.entry_type().is_dir() && !name.ends_with(b"/") {
            name.push(b'/');
        }
        let mut extended = Vec::new();
        {
            let fields = ustar(&mut header)?;
            fill(&mut fields.name, &name);
            if name.len() > fields.name.len() {
                // Some readers take a file for a directory if its truncated name ends with a slash.
                if let [.., last @ b'/'] = &mut fields.name {
                    *last = 0;
                }
                extended.push(("path".to_owned(), name));
            }
            if let Some(link) = link {
                fill(&mut fields.linkname, link);
                if link.len() > fields.linkname.len() {
                    extended.push(("linkpath".to_owned(), link.to_vec()));
                }
            }
        }
        self.write(header, extended, attributes, data)
    }

    /// Writes a sparse file in GNU tar's format 1.0: a map, and then the data.
    fn finish_sparse(
        &mut self,
        mut header: Header,
        path: &Path,
        map: &sparse::Map,
        attributes: &[(Vec<u8>, Vec<u8>)],
        file: &File,
    ) -> io::Result<()> {
        fill(&mut ustar(&mut header)?.name, b"GNUSparseFile.0/file");
        let record = |key: &str, value: &[u8]| (format!("GNU.sparse.{key}"), value.to_vec());
        let extended = vec![
            record("major", b"1"),
            record("minor", b"0"),
            record("name", path.as_os_str().as_bytes()),
            record("realsize", map.file_size().to_string().as_bytes()),
        ];
        header.set_size(map.archived_size());
        self.write(header, extended, attributes, &mut map.read(file, LostEnd(path)))
    }

    fn write(
        &mut self,
        mut header: Header,
        mut extended: Vec<(String, Vec<u8>)>,
        attributes: &[(Vec<u8>, Vec<u8>)],
        data: &mut dyn io::Read,
    ) -> io::Result<()> {
        for (key, value) in attributes {
            extended.push((xattr_key(key), value.clone()));
        }
        if !extended.is_empty() {
            self.archive
                .append_pax_extensions(extended.iter().map(|(k, v)| (k.as_str(), v.as_slice())))?;
        }
        header.set_cksum();
        write_entry(self.archive.get_mut(), &header, data)
    }
}

/// Writes a complete header and its data. [`Builder::append`] would read the data in pieces of 8 KiB.
pub fn write_entry(out: &mut dyn Write, header: &Header, data: &mut dyn io::Read) -> io::Result<()> {
    out.write_all(header.as_bytes())?;
    let capacity = header.entry_size()?.min(MAX_READ) as usize;
    let size = io::copy(&mut io::BufReader::with_capacity(capacity, data), out)?;
    out.write_all(&[0; 512][..(size.wrapping_neg() % 512) as usize])
}

fn ustar(header: &mut Header) -> io::Result<&mut UstarHeader> {
    header
        .as_ustar_mut()
        .ok_or_else(|| io::Error::other("not a ustar header"))
}

/// Opens a regular file. If it was replaced meanwhile, for example by a device, the replacement is not opened.
fn open_regular(dir: &OwnedFd, name: &OsStr) -> io::Result<File> {
    let found = open_child(dir, name, OFlags::PATH)?;
    let stat = rustix::fs::fstat(&found)?;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(io::ErrorKind::NotFound.into());
    }
    let again = format!("/proc/self/fd/{}", found.as_raw_fd());
    let file = rustix::fs::open(again, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?;
    Ok(File::from(file))
}

fn fill(field: &mut [u8], value: &[u8]) {
    let n = field.len().min(value.len());
    field[..n].copy_from_slice(&value[..n]);
}

/// A time before 1970 is written in two's complement, as by GNU tar.
fn set_mtime(header: &mut Header, seconds: i64) {
    match u64::try_from(seconds) {
        Ok(seconds) => header.set_mtime(seconds),
        Err(_) => header
            .as_old_mut()
            .mtime
            .copy_from_slice(&i128::from(seconds).to_be_bytes()[4..]),
    }
}

fn header_of(kind: EntryType, stat: &Stat) -> Header {
    let mut header = Header::new_ustar();
    header.set_entry_type(kind);
    header.set_size(0);
    header.set_mode(stat.st_mode & 0o7777);
    header.set_uid(stat.st_uid.into());
    header.set_gid(stat.st_gid.into());
    set_mtime(&mut header, stat.st_mtime);
    if matches!(kind, EntryType::Char | EntryType::Block) {
        // Both fields hold any 32-bit number in octal digits.
        let _ = header.set_device_major(rustix::fs::major(stat.st_rdev));
        let _ = header.set_device_minor(rustix::fs::minor(stat.st_rdev));
    }
    header
}
