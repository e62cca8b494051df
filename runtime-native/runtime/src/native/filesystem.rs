//! Sets up the container's file system: mounts, devices, masked and read-only paths.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use creel_confine::Confinement::{Beneath, BeneathSameMount, InRoot, InRootNoSymlinks};
use oci_spec::runtime::{LinuxDevice, LinuxDeviceType};

use super::copy_up::copy_up;
use super::plan::{MountPlan, MountSource, Plan};
use crate::sys::{self, Outcome, context};
use crate::user_namespace::IdMap;
use crate::{proc_mounts, rootfs};

/// The devices in every container's /dev.
const DEVICES: [(&str, u32, u32); 6] = [
    ("/dev/null", 1, 3),
    ("/dev/zero", 1, 5),
    ("/dev/full", 1, 7),
    ("/dev/tty", 5, 0),
    ("/dev/random", 1, 8),
    ("/dev/urandom", 1, 9),
];
const LINKS: [(&str, &str); 5] = [
    ("/proc/self/fd", "fd"),
    ("/proc/self/fd/0", "stdin"),
    ("/proc/self/fd/1", "stdout"),
    ("/proc/self/fd/2", "stderr"),
    ("pts/ptmx", "ptmx"),
];

/// The container's root and its /proc.
pub(super) struct Filesystem {
    pub(super) root: OwnedFd,
    proc: OwnedFd,
}

/// Sets up the mounts in the container's mount namespace and makes its root the root. Unless the namespace `start_empty`,
/// `before` is called while the host's paths are still accessible.
pub(super) fn enter(
    plan: &Plan,
    root: OwnedFd,
    binds: Vec<Option<OwnedFd>>,
    users: Option<&OwnedFd>,
    start_empty: bool,
    before: impl FnOnce() -> Outcome<()>,
) -> Outcome<Filesystem> {
    // Modes are applied exactly.
    // SAFETY: a plain call; the command gets a mask of its own later.
    unsafe { libc::umask(0) };
    let linux = plan.spec.linux().as_ref();
    let kind = match linux.and_then(|linux| linux.rootfs_propagation().as_deref()) {
        Some("private" | "rprivate") => libc::MS_PRIVATE,
        _ => libc::MS_SLAVE,
    };
    context(sys::propagate(kind | libc::MS_REC, c"/"), || {
        "change how mounts propagate".into()
    })?;
    context(bind_root(plan, &root, kind), || {
        format!("mount the root {}", plan.rootfs.display())
    })?;
    let mut proc = None;
    for (mount, bind) in plan.mounts.iter().zip(binds) {
        let made = place(&root, mount, bind, kind, users)?;
        if mount.destination == Path::new("/proc") {
            proc = Some(made);
        }
    }
    let proc = proc.ok_or("the container has no /proc")?;
    if plan.own_dev {
        devices(
            &root,
            linux.and_then(|l| l.devices().as_deref()).unwrap_or_default(),
            plan.users.as_ref().map(|users| &users.ids),
        )?;
    }
    let filesystem = Filesystem { root, proc };
    // Masked files are covered by the container's own null device.
    if let Some(linux) = linux {
        filesystem.set_sysctls(linux.sysctl().iter().flatten())?;
        let paths = |paths: &'_ Option<Vec<String>>| paths.clone().unwrap_or_default();
        filesystem.protect(&paths(linux.readonly_paths()))?;
        filesystem.mask(&paths(linux.masked_paths()))?;
    }
    before()?;
    if plan
        .spec
        .root()
        .as_ref()
        .and_then(|root| root.readonly())
        .unwrap_or(false)
    {
        let made = sys::set_attributes(&filesystem.root, sys::ATTR_RDONLY, 0, 0, false);
        context(made, || "make the root read-only".into())?;
    }
    let changed = match start_empty {
        true => sys::enter_root(&filesystem.root),
        false => sys::pivot_root(&filesystem.root),
    };
    context(changed, || "change the root".into())?;
    Ok(filesystem)
}

fn bind_root(plan: &Plan, root: &OwnedFd, propagation: libc::c_ulong) -> io::Result<()> {
    sys::set_attributes(root, 0, 0, propagation, true)?;
    let hooks = plan.spec.hooks().as_ref();
    if hooks.is_none_or(|hooks| hooks.create_container().is_none()) {
        return sys::attach_over_root(root);
    }
    // These hooks look for the container's mounts below the path that the spec gives for the root.
    let mut options = File::options();
    let place = options.read(true).custom_flags(libc::O_PATH).open(plan.rootfs)?;
    sys::attach(root, &OwnedFd::from(place))
}

fn place(
    root: &OwnedFd,
    plan: &MountPlan,
    bind: Option<OwnedFd>,
    propagation: libc::c_ulong,
    users: Option<&OwnedFd>,
) -> Outcome<OwnedFd> {
    let name = plan.destination.display();
    let over_proc = proc_mounts::is_allowed_over_proc(&plan.destination);
    let (mount, is_dir, strict) = match &plan.what {
        MountSource::Bind { source, recursive } => {
            let failed = || format!("mount {} to {name}", source.display());
            let mount = bind.ok_or_else(failed)?;
            context(sys::set_attributes(&mount, 0, 0, propagation, *recursive), failed)?;
            let is_dir = context(is_directory(&mount), failed)?;
            if let Some(users) = users.filter(|_| plan.idmapped) {
                context(sys::set_idmap(&mount, users), || {
                    format!("show other owners of the files at {name}")
                })?;
            }
            if plan.set != 0 || plan.clear != 0 {
                let set = sys::set_attributes(&mount, plan.set, plan.clear, 0, false);
                context(set, || format!("set the options of {name}"))?;
            }
            if plan.set_recursive != 0 {
                let set = sys::set_attributes(&mount, plan.set_recursive, 0, 0, true);
                context(set, || format!("make {name} read-only with all below"))?;
            }
            (mount, is_dir, over_proc)
        }
        MountSource::Filesystem {
            kind,
            source,
            options,
            ..
        } => {
            let options: Vec<&str> = options.iter().map(String::as_str).collect();
            let made = sys::new_filesystem(kind, source, &options, plan.set);
            let mount = context(made, || format!("mount a {kind} to {name}"))?;
            (mount, true, matches!(kind.as_str(), "proc" | "sysfs"))
        }
    };
    let target = context(target(root, &plan.destination, is_dir, strict), || {
        format!("prepare the mount point {name}")
    })?;
    // The destination, or a link of the image or of a volume on its way, may lead into /proc.
    if !over_proc && context(is_proc(&target), || format!("look at {name}"))? {
        return Err(proc_mounts::refusal(&plan.destination));
    }
    if matches!(plan.what, MountSource::Filesystem { copied_up: true, .. }) {
        let copy = || {
            let flags = libc::O_RDONLY | libc::O_DIRECTORY;
            let from = sys::open_at(&target, Path::new("."), flags, Beneath)?;
            let to = sys::open_at(&mount, Path::new("."), flags, Beneath)?;
            copy_up(&from, &to)
        };
        context(copy(), || format!("copy what the image has at {name}"))?;
    }
    context(sys::attach(&mount, &target), || format!("mount to {name}"))?;
    if plan.propagation != 0 {
        let set = sys::set_attributes(&mount, 0, 0, plan.propagation, plan.propagation_recursive);
        context(set, || format!("change how mounts below {name} propagate"))?;
    }
    Ok(mount)
}

/// Opens the mount point, and creates it if it is missing. A strict one must not be reached through links: it is part of
/// /proc, or a file system whose content matters for confinement.
fn target(root: &OwnedFd, path: &Path, is_dir: bool, strict: bool) -> io::Result<OwnedFd> {
    let confinement = if strict { InRootNoSymlinks } else { InRoot };
    let flags = libc::O_PATH | if strict && is_dir { libc::O_DIRECTORY } else { 0 };
    match sys::open_at(root, path, flags, confinement) {
        Err(err) if err.kind() == ErrorKind::NotFound => {}
        found => return found,
    }
    let parent = made_directory(root, path.parent().unwrap_or(Path::new("/")))?;
    let name = sys::c_path(Path::new(path.file_name().unwrap_or_default()))?;
    // SAFETY: the name is a C string of one component.
    let made = unsafe {
        match is_dir {
            true => libc::mkdirat(parent.as_raw_fd(), name.as_ptr(), 0o755),
            false => libc::mknodat(parent.as_raw_fd(), name.as_ptr(), libc::S_IFREG | 0o644, 0),
        }
    };
    unless_there(sys::check(made.into()).map(drop))?;
    sys::open_at(root, path, flags, confinement)
}

/// Opens a directory of the container, and creates it if it is missing.
fn made_directory(root: &OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    let open = || sys::open_at(root, path, libc::O_PATH | libc::O_DIRECTORY, InRoot);
    match open() {
        Err(err) if err.kind() == ErrorKind::NotFound => {
            rootfs::create_dir_all_at(&File::from(root.try_clone()?), path, 0o755)?;
            open()
        }
        found => found,
    }
}

fn is_directory(fd: &OwnedFd) -> io::Result<bool> {
    Ok(status(fd)?.st_mode & libc::S_IFMT == libc::S_IFDIR)
}

fn is_proc(fd: &OwnedFd) -> io::Result<bool> {
    // SAFETY: an all-zero structure is valid, and it is ours.
    let mut found: libc::statfs = unsafe { std::mem::zeroed() };
    sys::check(unsafe { libc::fstatfs(fd.as_raw_fd(), &mut found) }.into())?;
    Ok(found.f_type == libc::PROC_SUPER_MAGIC)
}

fn status(fd: &OwnedFd) -> io::Result<libc::stat> {
    // SAFETY: an all-zero structure is valid, and it is ours.
    let mut status: libc::stat = unsafe { std::mem::zeroed() };
    sys::check(unsafe { libc::fstat(fd.as_raw_fd(), &mut status) }.into())?;
    Ok(status)
}

fn devices(root: &OwnedFd, asked: &[LinuxDevice], ids: Option<&IdMap>) -> Outcome<()> {
    let dev = sys::open_at(root, Path::new("/dev"), libc::O_PATH | libc::O_DIRECTORY, InRoot);
    let dev = context(dev, || "open /dev".into())?;
    for (to, name) in LINKS.into_iter().chain(std::iter::once(("/proc/kcore", "core"))) {
        context(link(&dev, to, name), || format!("make /dev/{name}"))?;
    }
    for device in asked {
        let kind = match device.typ() {
            LinuxDeviceType::B => libc::S_IFBLK,
            LinuxDeviceType::P => libc::S_IFIFO,
            _ => libc::S_IFCHR,
        };
        let mode = kind | device.file_mode().unwrap_or(0o666);
        let inside = (device.uid().unwrap_or(0), device.gid().unwrap_or(0));
        // New devices belong to root already.
        let owner = (inside != (0, 0)).then(|| ids.map_or(inside, |ids| ids.outside(inside)));
        let numbers = (device.major() as u32, device.minor() as u32);
        let path = device.path();
        let made = place_of(path).and_then(|above| match above == Path::new("/dev") {
            true => node(&dev, path, mode, numbers, owner),
            false => node(&made_directory(root, above)?, path, mode, numbers, owner),
        });
        context(made, || format!("make the device {}", path.display()))?;
    }
    for (path, major, minor) in DEVICES {
        let path = Path::new(path);
        if !asked.iter().any(|device| device.path() == path) {
            let made = node(&dev, path, libc::S_IFCHR | 0o666, (major, minor), None);
            context(made, || format!("make the device {}", path.display()))?;
        }
    }
    Ok(())
}

fn link(dev: &OwnedFd, to: &str, name: &str) -> io::Result<()> {
    let (to, name) = (sys::c_path(Path::new(to))?, sys::c_path(Path::new(name))?);
    // SAFETY: C strings that outlive the call.
    let made = unsafe { libc::symlinkat(to.as_ptr(), dev.as_raw_fd(), name.as_ptr()) };
    unless_there(sys::check(made.into()).map(drop))
}

/// A mount of the user may have put something there, which takes precedence.
fn unless_there(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(err) if err.kind() == ErrorKind::AlreadyExists => Ok(()),
        other => other,
    }
}

fn place_of(path: &Path) -> io::Result<&Path> {
    let above = path.parent().filter(|_| path.is_absolute());
    above.ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "its path is not absolute"))
}

/// Creates a device in the given directory.
fn node(
    parent: &OwnedFd,
    path: &Path,
    mode: u32,
    numbers: (u32, u32),
    owner: Option<(u32, u32)>,
) -> io::Result<()> {
    let name = sys::c_path(Path::new(path.file_name().unwrap_or_default()))?;
    let device = libc::makedev(numbers.0, numbers.1);
    // SAFETY: the name is a C string of one component.
    let made = unsafe { libc::mknodat(parent.as_raw_fd(), name.as_ptr(), mode, device) };
    unless_there(sys::check(made.into()).map(drop))?;
    if let Some((user, group)) = owner {
        let flags = libc::AT_SYMLINK_NOFOLLOW;
        // SAFETY: as above.
        let changed = unsafe { libc::fchownat(parent.as_raw_fd(), name.as_ptr(), user, group, flags) };
        sys::check(changed.into())?;
    }
    Ok(())
}

impl Filesystem {
    /// Writes sysctls through the /proc that was mounted here, so that the image cannot redirect them.
    fn set_sysctls<'s>(&self, parameters: impl Iterator<Item = (&'s String, &'s String)>) -> Outcome<()> {
        for (name, value) in parameters {
            let path = format!("sys/{}", name.replace('.', "/"));
            let write = || {
                let file = sys::open_at(&self.proc, Path::new(&path), libc::O_WRONLY, BeneathSameMount)?;
                File::from(file).write_all(value.as_bytes())
            };
            context(write(), || {
                format!("set the kernel parameter {name} to {value:?}")
            })?;
        }
        Ok(())
    }

    fn protect(&self, paths: &[String]) -> Outcome<()> {
        for path in paths {
            let Some(target) = self.find(path)? else { continue };
            let protect = || {
                let mount = sys::clone_fd(&target, true)?;
                let attributes = sys::ATTR_RDONLY | sys::ATTR_NOSUID | sys::ATTR_NODEV | sys::ATTR_NOEXEC;
                sys::set_attributes(&mount, attributes, 0, 0, false)?;
                sys::attach(&mount, &target)
            };
            context(protect(), || format!("make {path} read-only"))?;
        }
        Ok(())
    }

    /// Hides paths: directories by an empty one, files by the null device.
    fn mask(&self, paths: &[String]) -> Outcome<()> {
        let null = context(self.null(), || "open the container's /dev/null".into())?;
        let mut empty = None;
        for path in paths {
            let Some(target) = self.find(path)? else { continue };
            let mask = || {
                let is_dir = is_directory(&target)?;
                let mount = match &empty {
                    _ if !is_dir => sys::clone_fd(&null, false)?,
                    Some(empty) => sys::clone_fd(empty, false)?,
                    None => sys::new_filesystem("tmpfs", Path::new("tmpfs"), &["ro"], sys::ATTR_RDONLY)?,
                };
                sys::attach(&mount, &target)?;
                Ok(is_dir.then_some(mount))
            };
            empty = context(mask(), || format!("mask {path}"))?.or(empty);
        }
        Ok(())
    }

    fn find(&self, path: &str) -> Outcome<Option<OwnedFd>> {
        match sys::open_at(&self.root, Path::new(path), libc::O_PATH, InRoot) {
            Ok(found) => Ok(Some(found)),
            Err(err) if matches!(err.raw_os_error(), Some(libc::ENOENT | libc::ENOTDIR)) => Ok(None),
            Err(err) => Err(format!("open {path}: {err}")),
        }
    }

    fn null(&self) -> io::Result<OwnedFd> {
        let null = sys::open_at(&self.root, Path::new("/dev/null"), libc::O_PATH, InRootNoSymlinks)?;
        if is_null(&status(&null)?) {
            return Ok(null);
        }
        Err(io::Error::new(
            ErrorKind::InvalidData,
            "/dev/null in the container is not the null device",
        ))
    }

    /// Replaces standard streams that are the host's null device by the container's.
    pub(super) fn take_null(&self) -> io::Result<()> {
        for stream in 0..3 {
            // SAFETY: an all-zero structure is valid, and it is ours.
            let mut found: libc::stat = unsafe { std::mem::zeroed() };
            sys::check(unsafe { libc::fstat(stream, &mut found) }.into())?;
            if is_null(&found) {
                let null = sys::open_at(&self.root, Path::new("/dev/null"), libc::O_RDWR, InRootNoSymlinks)?;
                if !is_null(&status(&null)?) {
                    return Err(io::Error::new(
                        ErrorKind::InvalidData,
                        "/dev/null in the container is not the null device",
                    ));
                }
                // SAFETY: both descriptors are open.
                sys::check(unsafe { libc::dup2(null.as_raw_fd(), stream) }.into())?;
            }
        }
        Ok(())
    }
}

fn is_null(status: &libc::stat) -> bool {
    status.st_mode & libc::S_IFMT == libc::S_IFCHR && status.st_rdev == libc::makedev(1, 3)
}
