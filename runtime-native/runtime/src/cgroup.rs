//! A container's cgroup in every mounted hierarchy: v1, hybrid or v2.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use oci_spec::runtime::LinuxResources;

use crate::RuntimeError;

const TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(2);
/// Prefix of the mount option of v1 hierarchies without controllers.
pub(crate) const NAMED: &str = "name=";
const SUBTREE: &str = "cgroup.subtree_control";

/// The lines of mountinfo(5) about cgroup hierarchies. They do not change after boot, so they are read once and inherited
/// by forked processes; the whole file has a line for each mount of each container.
pub fn mounted() -> &'static str {
    static MOUNTED: OnceLock<String> = OnceLock::new();
    MOUNTED.get_or_init(|| {
        let all = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let of_cgroups = |line: &&str| line.contains(" - cgroup");
        all.split_inclusive('\n').filter(of_cgroups).collect()
    })
}

/// Whether the machine uses cgroup v2 only.
pub fn is_v2_only() -> bool {
    Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// With cgroup v2 only: creates the parent cgroup of containers with all controllers, so that their files show what the
/// kernel supports.
pub fn prepare_parent(path: &str) -> io::Result<()> {
    if !is_v2_only() {
        return Ok(());
    }
    for HierarchyDir { path, .. } in Cgroup::new(path).directories() {
        fs::create_dir_all(path)?;
        enable_controllers(path);
    }
    Ok(())
}

/// Enables all available controllers for a v2 cgroup, as far as its ancestors allow it. If one is missing, setting its
/// limit fails.
pub(crate) fn enable_controllers(path: &Path) {
    let above: Vec<&Path> = path
        .ancestors()
        .skip(1)
        .take_while(|above| above.join(SUBTREE).exists())
        .collect();
    let Some(top) = above.last() else { return };
    let all = read(&top.join("cgroup.controllers"));
    for directory in above.iter().rev() {
        let file = directory.join(SUBTREE);
        let enabled = read(&file);
        let missing = all
            .split_whitespace()
            .filter(|name| !enabled.split_whitespace().any(|other| other == *name));
        for name in missing {
            // The kernel may refuse a controller that no limit needs. Writing a limit reports one that is missing.
            let _ = fs::write(&file, format!("+{name}"));
        }
    }
}

/// The cgroup of one container.
#[derive(Clone, Debug)]
pub struct Cgroup {
    directories: Vec<HierarchyDir>,
}

/// The directory of a cgroup in one hierarchy.
#[derive(Clone, Debug)]
pub(crate) struct HierarchyDir {
    pub(crate) path: PathBuf,
    /// Whether this is the v2 hierarchy.
    pub(crate) unified: bool,
    /// The mount options of a v1 hierarchy: its controllers, or its name.
    options: String,
}

impl HierarchyDir {
    /// Whether a v1 hierarchy has this controller.
    pub(crate) fn has(&self, controller: &str) -> bool {
        self.options.split(',').any(|option| option == controller)
    }

    fn named(&self) -> bool {
        self.options.split(',').any(|option| option.starts_with(NAMED))
    }
}

impl Cgroup {
    /// The cgroup with this path, which is absolute in each hierarchy (`/creel/ID`). It need not exist.
    pub fn new(path: &str) -> Self {
        Self::in_mounts(path, mounted())
    }

    fn in_mounts(path: &str, mountinfo: &str) -> Self {
        let relative = Path::new(path.trim_start_matches('/'));
        let mut directories: Vec<HierarchyDir> = Vec::new();
        // An empty path would be the root of every hierarchy, and `..` could lead anywhere.
        if relative.as_os_str().is_empty() || relative.components().any(|part| part.as_os_str() == "..") {
            return Self { directories };
        }
        for line in mountinfo.lines() {
            let Some((head, tail)) = line.split_once(" - ") else {
                continue;
            };
            let Some(mount_point) = head.split(' ').nth(4) else {
                continue;
            };
            let unified = match tail.split(' ').next() {
                Some("cgroup") => false,
                Some("cgroup2") => true,
                _ => continue,
            };
            let options = tail.split(' ').nth(2).unwrap_or_default().to_owned();
            let path = Path::new(mount_point).join(relative);
            if !directories.iter().any(|known| known.path == path) {
                directories.push(HierarchyDir {
                    path,
                    unified,
                    options,
                });
            }
        }
        Self { directories }
    }

    /// The directory in each hierarchy.
    pub(crate) fn directories(&self) -> impl Iterator<Item = &HierarchyDir> {
        self.directories.iter()
    }

    /// Whether the cgroup exists in any hierarchy.
    pub fn exists(&self) -> bool {
        self.directories.iter().any(|directory| directory.path.exists())
    }

    /// The processes in the cgroup and its children.
    pub fn pids(&self) -> BTreeSet<i32> {
        let mut pids = BTreeSet::new();
        for directory in &self.directories {
            collect_pids(&directory.path, &mut pids);
        }
        pids
    }

    /// Whether there are processes in the cgroup or its children. Checks the first hierarchy: the others only differ if a
    /// privileged process has moved some.
    pub fn is_occupied(&self) -> bool {
        let mut pids = BTreeSet::new();
        if let Some(first) = self.directories.first() {
            collect_pids(&first.path, &mut pids);
        }
        !pids.is_empty()
    }

    /// Moves this process into the cgroup in the named hierarchies, which libcontainer ignores.
    pub(crate) fn enter_named(&self) -> Result<(), RuntimeError> {
        for HierarchyDir { path, .. } in self.directories.iter().filter(|place| place.named()) {
            fs::create_dir_all(path)
                .and_then(|()| fs::write(path.join("cgroup.procs"), "0"))
                .map_err(|err| RuntimeError::io("enter cgroup", path, err))?;
        }
        Ok(())
    }

    /// Creates the cgroup and moves this process into it. It leaves out cpuset on v1, which takes no process until it has CPUs.
    pub fn enter_without_limits(&self) -> io::Result<()> {
        for HierarchyDir { path, .. } in self.directories.iter().filter(|place| !place.has("cpuset")) {
            fs::create_dir_all(path)?;
            fs::write(path.join("cgroup.procs"), "0")?;
        }
        Ok(())
    }

    /// Sends a signal to all processes. They are frozen meanwhile, so that none escapes by forking.
    pub fn signal_all(&self, signal: i32) -> io::Result<()> {
        if signal == libc::SIGKILL && self.kill_all() {
            return Ok(());
        }
        let was_frozen = self.frozen();
        let froze = !was_frozen && self.freeze(true).is_ok();
        let mut result = Ok(());
        for pid in self.pids() {
            // SAFETY: plain kill.
            if unsafe { libc::kill(pid, signal) } != 0 {
                let err = io::Error::last_os_error();
                if err.raw_os_error() != Some(libc::ESRCH) {
                    result = Err(err);
                }
            }
        }
        if froze || (was_frozen && signal == libc::SIGKILL) {
            self.freeze(false)?;
        }
        result
    }

    /// Kills all processes at once, so that none escapes by forking. False without cgroup v2 and Linux 5.14.
    fn kill_all(&self) -> bool {
        is_v2_only() && !self.frozen() && self.write("cgroup.kill", "1").is_ok()
    }

    /// Freezes or resumes all processes, and waits until that is done.
    pub fn freeze(&self, on: bool) -> io::Result<()> {
        if let Some(directory) = self.controller("freezer.state") {
            let wanted = if on { "FROZEN" } else { "THAWED" };
            let file = directory.join("freezer.state");
            return write_until(&file, wanted, || read(&file).trim() == wanted);
        }
        if let Some(directory) = self.controller("cgroup.freeze") {
            return write_until(
                &directory.join("cgroup.freeze"),
                if on { "1" } else { "0" },
                || self.frozen() == on,
            );
        }
        Err(io::Error::new(
            io::ErrorKind::NotFound,
            "the container has no freezer cgroup",
        ))
    }

    /// Whether the processes are frozen.
    pub fn frozen(&self) -> bool {
        if let Some(directory) = self.controller("freezer.state") {
            return read(&directory.join("freezer.state")).trim() != "THAWED";
        }
        match self.controller("cgroup.events") {
            Some(directory) => field(&read(&directory.join("cgroup.events")), "frozen") == Some(1),
            None => false,
        }
    }

    /// How many processes the kernel killed because the cgroup was out of memory.
    pub fn oom_kills(&self) -> u64 {
        for (name, key) in [("memory.oom_control", "oom_kill"), ("memory.events", "oom_kill")] {
            if let Some(directory) = self.controller(name) {
                return field(&read(&directory.join(name)), key).unwrap_or(0);
            }
        }
        0
    }

    /// Whether processes wait instead of being killed when the cgroup is out of memory. Only exists on v1.
    pub(crate) fn oom_kill_disabled(&self) -> bool {
        let control = self.read("memory.oom_control").unwrap_or_default();
        field(&control, "oom_kill_disable") == Some(1)
    }

    /// Kills all processes and removes the cgroup. It is no error if it does not exist.
    pub fn kill_and_remove(&self) -> io::Result<()> {
        let end = Instant::now() + TIMEOUT;
        loop {
            // The kernel does not remove a cgroup with processes. Usually there are none left.
            let removed = self.directories.iter().try_for_each(|place| remove(&place.path));
            if removed.is_ok() || Instant::now() > end {
                return removed;
            }
            let pids = self.pids();
            if !pids.is_empty() && self.frozen() {
                // The removal is tried again, and reports what stays.
                let _ = self.freeze(false);
            }
            self.kill_all();
            for pid in pids {
                // SAFETY: plain kill.
                unsafe { libc::kill(pid, libc::SIGKILL) };
            }
            std::thread::sleep(POLL);
        }
    }

    /// The directory in the v2 hierarchy, if the container uses that.
    pub(crate) fn unified_directory(&self) -> Option<&Path> {
        self.directories
            .iter()
            .find(|directory| directory.unified && directory.path.exists())
            .map(|found| &*found.path)
    }

    /// Disables swap if memory and swap together are limited to the memory limit: libcgroups does not write a zero on v2.
    /// On v1 the sum itself is the limit.
    pub(crate) fn forbid_swap(&self, resources: &LinuxResources) -> Result<(), RuntimeError> {
        let Some(memory) = resources.memory() else {
            return Ok(());
        };
        let none = memory.limit().is_some_and(|limit| limit > 0) && memory.swap() == memory.limit();
        let file = self
            .unified_directory()
            .map(|directory| directory.join("memory.swap.max"));
        match file.filter(|file| none && file.exists()) {
            Some(file) => fs::write(&file, "0").map_err(|err| RuntimeError::io("write", &file, err)),
            None => Ok(()),
        }
    }

    /// Reads a file of the cgroup in the first hierarchy that has it.
    pub fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.controller(file)?.join(file)).ok()
    }

    /// Writes a file of the cgroup in the first hierarchy that has it.
    ///
    /// # Errors
    /// The kernel's error; `NotFound` if no hierarchy has the file.
    pub fn write(&self, file: &str, text: &str) -> io::Result<()> {
        let directory = self.controller(file).ok_or(io::ErrorKind::NotFound)?;
        fs::write(directory.join(file), text)
    }

    /// Reads a file of the cgroup in the v2 hierarchy; none if it does not exist.
    pub fn read_unified(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.unified_directory()?.join(file)).ok()
    }

    /// The directory in the first hierarchy that has this file.
    pub fn controller(&self, file: &str) -> Option<&Path> {
        self.directories
            .iter()
            .map(|directory| &*directory.path)
            .find(|path| path.join(file).exists())
    }
}

fn write_until(file: &Path, value: &str, done: impl Fn() -> bool) -> io::Result<()> {
    let end = Instant::now() + TIMEOUT;
    loop {
        fs::write(file, value)?;
        if done() {
            return Ok(());
        }
        if Instant::now() > end {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("{} did not become {value}", file.display()),
            ));
        }
        std::thread::sleep(POLL);
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

fn field(text: &str, key: &str) -> Option<u64> {
    text.lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix(' ')?.trim().parse().ok())
}

fn children(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

fn collect_pids(path: &Path, pids: &mut BTreeSet<i32>) {
    pids.extend(
        read(&path.join("cgroup.procs"))
            .lines()
            .filter_map(|line| line.parse::<i32>().ok()),
    );
    for child in children(path) {
        collect_pids(&child, pids);
    }
}

fn remove(path: &Path) -> io::Result<()> {
    let gone = || match fs::remove_dir(path) {
        Err(err) if err.kind() != io::ErrorKind::NotFound => Err(err),
        _ => Ok(()),
    };
    // Few cgroups have children.
    gone().or_else(|_| {
        children(path).iter().try_for_each(|child| remove(child))?;
        gone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HYBRID: &str = "\
30 25 0:26 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755
31 30 0:27 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
32 30 0:28 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
";

    #[test]
    fn finds_the_directories_of_every_hierarchy() {
        let cgroup = Cgroup::in_mounts("/creel/abc", HYBRID);
        let paths: Vec<_> = cgroup
            .directories
            .iter()
            .map(|found| (found.path.to_str().unwrap(), found.unified))
            .collect();
        assert_eq!(
            paths,
            [
                ("/sys/fs/cgroup/memory/creel/abc", false),
                ("/sys/fs/cgroup/unified/creel/abc", true)
            ]
        );
    }

    #[test]
    fn root_and_escaping_paths_resolve_to_no_directory() {
        for path in ["", "/", "/creel/../.."] {
            assert!(Cgroup::in_mounts(path, HYBRID).directories.is_empty(), "{path}");
        }
    }
}
