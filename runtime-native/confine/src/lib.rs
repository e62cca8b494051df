//! Opens untrusted paths so that they cannot lead out of a directory. The README has the table of rules.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

pub use rustix::fs::OFlags;
use rustix::fs::{Mode, ResolveFlags};
use rustix::io::{Errno, Result};

/// How a path is resolved below its directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Confinement {
    /// As for a process whose root is the directory: symlinks are followed, and `/` and `..` stay inside.
    InRoot,
    /// As [`Self::InRoot`], but a symlink is an error.
    InRootNoSymlinks,
    /// A symlink, an absolute path and a `..` that leaves the directory are errors.
    Beneath,
    /// As [`Self::Beneath`], and so is a mount point.
    BeneathSameMount,
}

impl Confinement {
    fn resolve_flags(self) -> ResolveFlags {
        let flags = match self {
            Self::InRoot => ResolveFlags::IN_ROOT,
            Self::InRootNoSymlinks => ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS,
            Self::Beneath => ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS,
            Self::BeneathSameMount => {
                ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV
            }
        };
        flags | ResolveFlags::NO_MAGICLINKS
    }
}

/// Opens an existing file or directory below `dir`. The descriptor is closed on `exec`.
pub fn open(dir: impl AsFd, path: &Path, flags: OFlags, confinement: Confinement) -> Result<OwnedFd> {
    open_with_retries(dir.as_fd(), path, flags, Mode::empty(), confinement)
}

/// Creates a file below `dir` for writing. It must not exist. The process's umask applies.
pub fn create(dir: impl AsFd, path: &Path, mode: Mode, confinement: Confinement) -> Result<OwnedFd> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
    open_with_retries(dir.as_fd(), path, flags, mode, confinement)
}

/// The kernel fails a lookup that passes a `..`, also one in a symlink, with `EAGAIN` if anything on the whole machine was renamed
/// or mounted meanwhile. This retries for up to about ten seconds.
#[expect(clippy::disallowed_methods, reason = "this is the one permitted call")]
fn open_with_retries(
    dir: BorrowedFd,
    path: &Path,
    flags: OFlags,
    mode: Mode,
    confinement: Confinement,
) -> Result<OwnedFd> {
    let resolve = confinement.resolve_flags();
    let open = || rustix::fs::openat2(dir, path, flags | OFlags::CLOEXEC, mode, resolve);
    for attempt in 1..100_000 {
        match open() {
            Err(Errno::AGAIN) => {}
            result => return result,
        }
        if attempt % 10 == 0 {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    open()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::io::read_to_string;
    use std::os::unix::fs::symlink;

    use super::Confinement::*;
    use super::*;

    const ALL: [Confinement; 4] = [InRoot, InRootNoSymlinks, Beneath, BeneathSameMount];

    #[test]
    fn no_path_reads_a_file_outside_the_directory() {
        let base = tempfile::tempdir().unwrap();
        let top = base.path().join("top");
        fs::create_dir_all(top.join("sub")).unwrap();
        fs::write(base.path().join("file"), "outside").unwrap();
        fs::write(top.join("file"), "inside").unwrap();
        symlink("../../file", top.join("sub/up")).unwrap();
        symlink("/", top.join("root")).unwrap();
        symlink(base.path().join("file"), top.join("host")).unwrap();
        let dir = File::open(&top).unwrap();

        let inside = Ok("inside".to_string());
        let (link, escape) = (Err(Errno::LOOP), Err(Errno::XDEV));
        for (path, expected) in [
            ("sub/../file", [&inside, &inside, &inside, &inside]),
            ("../file", [&inside, &inside, &escape, &escape]),
            ("/file", [&inside, &inside, &escape, &escape]),
            ("sub/up", [&inside, &link, &link, &link]),
            ("root/file", [&inside, &link, &link, &link]),
            ("host", [&Err(Errno::NOENT), &link, &link, &link]),
        ] {
            for (confinement, expected) in ALL.into_iter().zip(expected) {
                let text = open(&dir, Path::new(path), OFlags::RDONLY, confinement)
                    .map(|fd| read_to_string(File::from(fd)).unwrap());
                assert_eq!(&text, expected, "{path} with {confinement:?}");
            }
        }
    }

    #[test]
    fn only_same_mount_rejects_a_mount_point() {
        let root = File::open("/").unwrap();
        let errors = ALL.map(|confinement| open(&root, Path::new("proc"), OFlags::PATH, confinement).err());
        assert_eq!(errors, [None, None, None, Some(Errno::XDEV)]);
    }

    #[test]
    fn magic_links_are_never_followed() {
        let process = File::open("/proc/self").unwrap();
        for confinement in ALL {
            let result = open(&process, Path::new("root"), OFlags::PATH, confinement);
            assert_eq!(result.err(), Some(Errno::LOOP), "{confinement:?}");
        }
    }

    #[test]
    fn create_does_not_write_through_a_symlink() {
        let top = tempfile::tempdir().unwrap();
        symlink("target", top.path().join("link")).unwrap();
        let dir = File::open(top.path()).unwrap();
        for confinement in ALL {
            let result = create(&dir, Path::new("link"), Mode::RWXU, confinement);
            assert_eq!(result.err(), Some(Errno::EXIST), "{confinement:?}");
        }
        assert!(!top.path().join("target").exists());
    }

    #[test]
    fn renames_elsewhere_do_not_fail_a_lookup() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        for name in ["var", "run", "a"] {
            fs::create_dir(at(name)).unwrap();
        }
        symlink("../run", at("var/run")).unwrap();
        let directory = File::open(root.path()).unwrap();
        std::thread::scope(|scope| {
            let renames = scope.spawn(|| {
                for (from, to) in [("a", "b"), ("b", "a")].repeat(5_000) {
                    fs::rename(at(from), at(to)).unwrap();
                }
            });
            while !renames.is_finished() {
                open(&directory, Path::new("/var/run"), OFlags::PATH, InRoot).unwrap();
            }
        });
    }
}
