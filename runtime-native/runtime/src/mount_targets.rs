//! Checks where a spec's mounts will end up, before libcontainer makes them.
//!
//! libcontainer keeps mounts inside the root, but does not look at where a link has led them. Afterwards it fills /dev by the
//! host's path `ROOT/dev`. If that is a link, it creates links and deletes `ptmx` in a directory of the host (CVE-2026-41579).

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use oci_spec::runtime::{Mount, Spec};

use crate::executor::ERROR_MARK;
use crate::{RuntimeError, proc_mounts};

/// The kernel's limit for one lookup.
const MAX_LINKS: usize = 40;

/// Rejects a spec whose mounts would cover parts of /proc or the root, or whose /dev is not the container's own directory.
pub(crate) fn check(spec: &Spec) -> Result<(), RuntimeError> {
    let Some(root) = spec.root() else { return Ok(()) };
    let (top, dev) = (Path::new("/"), Path::new("/dev"));
    let mut tree = MountTree::new(root.path());
    for mount in spec.mounts().iter().flatten() {
        let destination = mount.destination();
        let invalid = |reason: &str| {
            RuntimeError::Invalid(format!("invalid mount: {} {reason}", destination.display()))
        };
        let target = tree.resolve(destination).map_err(invalid)?;
        if !proc_mounts::is_allowed_at(mount, &target) {
            let text = proc_mounts::refusal(destination).replace(ERROR_MARK, "");
            return Err(RuntimeError::Invalid(text));
        }
        // The mount would bring its own /dev, and hide the /proc whose paths are masked.
        if target == top && destination != top {
            return Err(invalid("leads to the container's root directory"));
        }
        let source = bind_source(mount);
        if target == dev && source.is_some() {
            return Err(invalid(
                "cannot be a bind mount or volume together with a shared mount, an unusual mount type or, on cgroup v2, \
                 the host's view of the cgroups",
            ));
        }
        tree.mounts.push((target, source));
    }
    match tree.link_at(dev) {
        Some(_) => Err(RuntimeError::Invalid(
            "the container's /dev is a symbolic link".into(),
        )),
        None => Ok(()),
    }
}

fn bind_source(mount: &Mount) -> Option<&Path> {
    let mut options = mount.options().iter().flatten();
    let is_bind =
        mount.typ().as_deref() == Some("bind") || options.any(|option| option == "bind" || option == "rbind");
    mount.source().as_deref().filter(|_| is_bind)
}

/// A container's files, as they will be after some of its mounts.
struct MountTree<'a> {
    /// In the order of mounting: the target, and the host's path with its content. A new file system has none.
    mounts: Vec<(PathBuf, Option<&'a Path>)>,
}

impl<'a> MountTree<'a> {
    fn new(root: &'a Path) -> Self {
        Self {
            mounts: vec![("/".into(), Some(root))],
        }
    }

    /// Resolves the links of a path, which need not exist.
    fn resolve(&self, path: &Path) -> Result<PathBuf, &'static str> {
        let parts = |path: &Path| -> Vec<OsString> { path.iter().rev().map(OsStr::to_owned).collect() };
        let (mut walked, mut left, mut links) = (PathBuf::from("/"), parts(path), 0);
        while let Some(part) = left.pop() {
            match part.as_bytes() {
                b"/" => walked = PathBuf::from("/"),
                b"." => {}
                // /proc and /sys have links that cannot be read yet, so the parent is unknown.
                b".." if matches!(self.locate(&walked), Some((None, rest)) if !rest.as_os_str().is_empty()) =>
                {
                    return Err("leads through \"..\" in a file system such as /proc or /sys");
                }
                b".." => drop(walked.pop()),
                _ => match self.link_at(&walked.join(&part)) {
                    Some(_) if links == MAX_LINKS => return Err("has too many levels of symbolic links"),
                    Some(target) => {
                        links += 1;
                        left.extend(parts(&target));
                    }
                    None => walked.push(part),
                },
            }
        }
        Ok(walked)
    }

    /// The target of the link at this path, whose parent has no links.
    fn link_at(&self, path: &Path) -> Option<PathBuf> {
        match self.locate(path)? {
            (Some(source), rest) if !rest.as_os_str().is_empty() => {
                std::fs::read_link(source.join(rest)).ok()
            }
            _ => None,
        }
    }

    /// The content of the mount that a path is in, and the path below that mount.
    fn locate<'p>(&self, path: &'p Path) -> Option<(Option<&'a Path>, &'p Path)> {
        let mut latest_first = self.mounts.iter().rev();
        latest_first.find_map(|(target, source)| Some((*source, path.strip_prefix(target).ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::create_dir_all;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_resolve_inside_the_root_and_its_mounts() {
        let (root, volume) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        create_dir_all(root.path().join("a/b")).unwrap();
        create_dir_all(root.path().join("volume")).unwrap();
        for (target, link) in [
            ("/proc", "a/b/kernel"),
            ("../a/./b", "a/up"),
            ("loop", "loop"),
            ("/a", "volume/hidden"),
        ] {
            symlink(target, root.path().join(link)).unwrap();
        }
        symlink("../a/up", volume.path().join("out")).unwrap();
        let mut tree = MountTree::new(root.path());
        tree.mounts.push(("/volume".into(), Some(volume.path())));
        tree.mounts.push(("/sys".into(), None));
        for (path, target) in [
            ("/data/x", Some("/data/x")),
            ("/../proc//self/", Some("/proc/self")),
            ("/a/b/kernel/sys", Some("/proc/sys")),
            ("/a/up/kernel", Some("/proc")),
            ("/a/b/kernel/../data", Some("/data")),
            ("/volume/out/kernel", Some("/proc")),
            ("/volume/hidden", Some("/volume/hidden")),
            ("/sys/../data", Some("/data")),
            ("/sys/class/net/lo/..", None),
            ("/loop/x", None),
        ] {
            let resolved = tree.resolve(Path::new(path)).ok();
            assert_eq!(resolved.as_deref(), target.map(Path::new), "{path}");
        }
    }
}
