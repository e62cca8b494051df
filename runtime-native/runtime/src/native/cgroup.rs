//! Creates and joins a container's cgroup in every hierarchy.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use libcgroups::common::{CgroupConfig, CgroupManager, ControllerOpt, create_cgroup_manager};
use oci_spec::runtime::{LinuxDeviceCgroup, LinuxDeviceType, LinuxResources};

use crate::cgroup::{Cgroup, HierarchyDir, enable_controllers, is_v2_only};
use crate::oci_runtime::Bundle;
use crate::{RuntimeError, block_io, device_filter};

const CPUSET: [&str; 2] = ["cpuset.cpus", "cpuset.mems"];
const PIDS: &str = "pids.max";

/// An open cgroup that a process can join.
#[derive(Default)]
pub(super) struct PreparedCgroup {
    /// The `tasks` file of each v1 hierarchy: a thread joins by writing 0 to it.
    pub(super) tasks: Vec<File>,
    /// The cgroup in the v2 hierarchy, if that is mounted, alone or beside v1.
    pub(super) unified: Option<OwnedFd>,
}

impl PreparedCgroup {
    fn add(&mut self, directory: &HierarchyDir, opened: File) {
        match directory.unified {
            true => self.unified = Some(opened.into()),
            false => self.tasks.push(opened),
        }
    }
}

/// Opens what a process needs to join the cgroup.
fn open(directory: &HierarchyDir) -> io::Result<File> {
    match directory.unified {
        true => File::open(&directory.path),
        false => to_write(&directory.path.join("tasks")),
    }
}

/// Creates the cgroup and sets its limits. None if no hierarchy is mounted.
pub(super) fn prepare(
    bundle: &Bundle,
    resources: Option<&LinuxResources>,
) -> Result<Option<PreparedCgroup>, RuntimeError> {
    let cgroup = Cgroup::new(&bundle.cgroup);
    if cgroup.directories().next().is_none() {
        return Ok(None);
    }
    let v2_only = is_v2_only();
    let mut prepared = PreparedCgroup::default();
    for directory in cgroup.directories() {
        let path = &directory.path;
        let failed = |err| RuntimeError::io("create cgroup", path, err);
        // The cgroup may exist already, created for the mounts that show it.
        let opened = open(directory).or_else(|_| fs::create_dir_all(path).and_then(|()| open(directory)));
        let opened = opened.map_err(failed)?;
        if directory.unified && v2_only {
            enable_controllers(path);
        }
        // A new cpuset has no CPUs, and accepts no process before it has some.
        if directory.has("cpuset") {
            inherit(path).map_err(failed)?;
        }
        if let Some(resources) = resources {
            limit(directory, resources).map_err(|err| RuntimeError::io("limit cgroup", path, err))?;
        }
        prepared.add(directory, opened);
    }
    if let Some(resources) = resources {
        apply_with_libcgroups(bundle, resources)?;
        block_io::apply(&cgroup, resources)?;
        cgroup.forbid_swap(resources)?;
        device_filter::attach(&cgroup, resources)?;
    }
    Ok(Some(prepared))
}

/// Opens the cgroup of a running container for another process.
pub(super) fn find(bundle: &Bundle) -> Result<PreparedCgroup, RuntimeError> {
    let mut found = PreparedCgroup::default();
    let path = match &bundle.sub_cgroup {
        Some(below) => format!("{}/{below}", bundle.cgroup),
        None => bundle.cgroup.clone(),
    };
    for directory in Cgroup::new(&path).directories() {
        let opened = open(directory).map_err(|err| RuntimeError::io("open cgroup", &directory.path, err))?;
        found.add(directory, opened);
    }
    Ok(found)
}

/// Opens the v2 cgroup that the container's first process has moved to. None unless that is below the container's own.
pub(super) fn of_init(bundle: &Bundle, init: i32) -> Option<OwnedFd> {
    let listed = fs::read_to_string(format!("/proc/{init}/cgroup")).ok()?;
    let path = listed.lines().find_map(|line| line.strip_prefix("0::"))?;
    let below = Path::new(path).strip_prefix(&bundle.cgroup).ok()?;
    let directory = Cgroup::new(&bundle.cgroup).unified_directory()?.join(below);
    File::open(directory).ok().map(OwnedFd::from)
}

/// Copies CPUs and memory nodes from the parent cgroup if there are none. Returns the resulting values.
fn inherit(path: &Path) -> io::Result<[String; 2]> {
    let read = |name: &str| fs::read_to_string(path.join(name)).map(|text| text.trim().to_owned());
    let mut own = [read(CPUSET[0])?, read(CPUSET[1])?];
    if own.iter().any(String::is_empty) {
        let above = inherit(path.parent().ok_or(io::ErrorKind::NotFound)?)?;
        for ((name, own), above) in CPUSET.iter().zip(&mut own).zip(above) {
            if own.is_empty() {
                put(&path.join(name), &above)?;
                *own = above;
            }
        }
    }
    Ok(own)
}

fn limit(directory: &HierarchyDir, resources: &LinuxResources) -> io::Result<()> {
    let path = &directory.path;
    if let Some(rules) = resources.devices()
        && directory.has("devices")
    {
        let mut allow = to_write(&path.join("devices.allow"))?;
        let mut deny = to_write(&path.join("devices.deny"))?;
        for rule in rules {
            let file = if rule.allow() { &mut allow } else { &mut deny };
            file.write_all(device_rule(rule).as_bytes())?;
        }
    }
    if let Some(pids) = resources.pids()
        && (directory.has("pids") || directory.unified && path.join(PIDS).exists())
    {
        let most = match pids.limit() {
            most if most > 0 => most.to_string(),
            _ => "max".to_owned(),
        };
        put(&path.join(PIDS), &most)?;
    }
    Ok(())
}

fn device_rule(rule: &LinuxDeviceCgroup) -> String {
    let kind = match rule.typ() {
        Some(LinuxDeviceType::B) => 'b',
        Some(LinuxDeviceType::C | LinuxDeviceType::U) => 'c',
        _ => 'a',
    };
    let number = |number: Option<i64>| match number {
        Some(number) if number >= 0 => number.to_string(),
        _ => "*".to_owned(),
    };
    let access = rule.access().as_deref().unwrap_or("rwm");
    format!(
        "{kind} {}:{} {access}",
        number(rule.major()),
        number(rule.minor())
    )
}

/// Sets the less common limits through libcgroups, which knows the order that the kernel requires.
fn apply_with_libcgroups(bundle: &Bundle, resources: &LinuxResources) -> Result<(), RuntimeError> {
    let mut rest = resources.clone();
    rest.set_devices(None);
    rest.set_pids(None);
    rest.set_block_io(None);
    if rest == empty() {
        return Ok(());
    }
    let failed = |err: &dyn std::error::Error| RuntimeError::Failed(crate::libcontainer_runtime::chain(err));
    let config = CgroupConfig {
        cgroup_path: PathBuf::from(&bundle.cgroup),
        systemd_cgroup: false,
        container_name: bundle.id.clone(),
    };
    let manager = create_cgroup_manager(config).map_err(|err| failed(&err))?;
    let options = ControllerOpt {
        resources: &rest,
        disable_oom_killer: rest
            .memory()
            .as_ref()
            .and_then(|memory| memory.disable_oom_killer())
            .unwrap_or(false),
        oom_score_adj: None,
        freezer_state: None,
    };
    manager.apply(&options).map_err(|err| failed(&err))
}

fn empty() -> LinuxResources {
    let mut none = LinuxResources::default();
    none.set_devices(None);
    none
}

fn put(file: &Path, text: &str) -> io::Result<()> {
    to_write(file)?.write_all(text.as_bytes())
}

fn to_write(file: &Path) -> io::Result<File> {
    fs::OpenOptions::new().write(true).open(file)
}
