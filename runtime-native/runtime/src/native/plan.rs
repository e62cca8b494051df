//! Translates a spec into flags and arguments of system calls.

use std::path::{Path, PathBuf};

use oci_spec::runtime::{LinuxNamespaceType, LinuxResources, Mount, Process, Spec};

use crate::cgroup::is_v2_only;
use crate::sys;
use crate::user_namespace::IdMap;

/// A mount to create.
#[derive(Debug)]
pub(super) struct MountPlan {
    pub(super) destination: PathBuf,
    pub(super) what: MountSource,
    pub(super) set: u64,
    pub(super) clear: u64,
    /// Like `set`, but also for the mounts below.
    pub(super) set_recursive: u64,
    pub(super) propagation: u64,
    pub(super) propagation_recursive: bool,
    /// Whether the files' owners are mapped to the container's user namespace.
    pub(super) idmapped: bool,
}

/// The user namespace of a container.
#[derive(Debug)]
pub(super) struct Users<'a> {
    pub(super) path: &'a Path,
    pub(super) ids: IdMap,
}

#[derive(Debug)]
pub(super) enum MountSource {
    Bind {
        source: PathBuf,
        recursive: bool,
    },
    Filesystem {
        kind: String,
        source: PathBuf,
        options: Vec<String>,
        /// Starts with a copy of the image's content.
        copied_up: bool,
    },
}

/// A container that can be created here. Others are left to libcontainer.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    pub(super) spec: &'a Spec,
    pub(super) process: &'a Process,
    pub(super) rootfs: &'a Path,
    pub(super) mounts: Vec<MountPlan>,
    /// Clone flags of the new namespaces.
    pub(super) new: i32,
    /// Existing namespaces to join: clone flag and path.
    pub(super) joined: Vec<(i32, &'a Path)>,
    /// Whether /dev is a tmpfs that gets the default devices. A /dev that is bind-mounted stays as it is.
    pub(super) own_dev: bool,
    /// None for the host's user namespace.
    pub(super) users: Option<Users<'a>>,
    pub(super) resources: Option<&'a LinuxResources>,
}

impl<'a> Plan<'a> {
    /// Translates a spec; none if it uses something that is not supported here.
    pub(super) fn of(spec: &'a Spec) -> Option<Self> {
        let linux = spec.linux().as_ref()?;
        let process = spec.process().as_ref()?;
        let foreign = linux.time_offsets().as_ref().is_some_and(|o| !o.is_empty())
            || linux.net_devices().as_ref().is_some_and(|d| !d.is_empty())
            || linux.intel_rdt().is_some()
            || linux.personality().is_some()
            || linux.memory_policy().is_some()
            || linux.mount_label().is_some()
            // Hooks would inherit the profile.
            || process.apparmor_profile().is_some() && spec.hooks().is_some()
            || process.selinux_label().is_some()
            || process.scheduler().is_some()
            || process.io_priority().is_some()
            || process.exec_cpu_affinity().is_some();
        let propagation = linux.rootfs_propagation().as_deref();
        if foreign
            || !matches!(
                propagation,
                None | Some("slave" | "rslave" | "private" | "rprivate")
            )
        {
            return None;
        }
        let (mut new, mut joined, mut users) = (0, Vec::new(), None);
        let ids = IdMap::of(spec);
        for namespace in linux.namespaces().iter().flatten() {
            let flag = match namespace.typ() {
                LinuxNamespaceType::Mount => libc::CLONE_NEWNS,
                LinuxNamespaceType::Network => libc::CLONE_NEWNET,
                LinuxNamespaceType::Pid => libc::CLONE_NEWPID,
                LinuxNamespaceType::Ipc => libc::CLONE_NEWIPC,
                LinuxNamespaceType::Uts => libc::CLONE_NEWUTS,
                LinuxNamespaceType::Cgroup => libc::CLONE_NEWCGROUP,
                LinuxNamespaceType::User => {
                    users = Some(Users {
                        path: namespace.path().as_deref()?,
                        ids: ids.clone()?,
                    });
                    continue;
                }
                _ => return None,
            };
            match namespace.path() {
                None => new |= flag,
                Some(path) => joined.push((flag, path.as_path())),
            }
        }
        // The network namespace has to belong to the user namespace. One created here would not.
        let strange = users.is_some() != ids.is_some() || users.is_some() && new & libc::CLONE_NEWNET != 0;
        if new & libc::CLONE_NEWNS == 0 || strange {
            return None;
        }
        // With its own cgroup namespace, a container sees only its own part of the v2 hierarchy.
        let own_cgroups = is_v2_only() && new & libc::CLONE_NEWCGROUP != 0;
        let mounts = spec.mounts().iter().flatten();
        let mounts: Vec<MountPlan> = mounts
            .map(|wanted| mount(wanted, own_cgroups, ids.as_ref()))
            .collect::<Option<_>>()?;
        let own = |destination: &str, wanted: &str| {
            mounts.iter().any(|mount| {
                mount.destination == Path::new(destination)
                    && matches!(&mount.what, MountSource::Filesystem { kind, .. } if kind == wanted)
            })
        };
        let own_dev = own("/dev", "tmpfs");
        let bound_dev = mounts.iter().any(|mount| {
            mount.destination == Path::new("/dev") && matches!(mount.what, MountSource::Bind { .. })
        });
        if !own("/proc", "proc") || !(own_dev || bound_dev) {
            return None;
        }
        Some(Self {
            spec,
            process,
            rootfs: spec.root().as_ref()?.path(),
            mounts,
            new,
            joined,
            own_dev,
            users,
            resources: linux.resources().as_ref(),
        })
    }
}

fn mount(mount: &Mount, own_cgroups: bool, ids: Option<&IdMap>) -> Option<MountPlan> {
    let kind = match mount.typ().as_deref().unwrap_or("bind") {
        "cgroup" | "cgroup2" if own_cgroups => "cgroup2",
        kind if kind.starts_with("cgroup") => return None,
        kind => kind,
    };
    let idmapped = mount.uid_mappings().is_some() || mount.gid_mappings().is_some();
    if idmapped && ids.is_none() {
        return None;
    }
    let mut plan = MountPlan {
        destination: mount.destination().clone(),
        what: MountSource::Filesystem {
            kind: kind.to_owned(),
            source: PathBuf::new(),
            options: Vec::new(),
            copied_up: false,
        },
        set: 0,
        clear: 0,
        set_recursive: 0,
        propagation: 0,
        propagation_recursive: false,
        idmapped,
    };
    let (mut bind, mut recursive, mut copied_up, mut data) = (kind == "bind", false, false, Vec::new());
    for option in mount.options().iter().flatten() {
        let on = |plan: &mut MountPlan, flag: u64| {
            plan.set |= flag;
            plan.clear &= !flag;
        };
        let off = |plan: &mut MountPlan, flag: u64| {
            plan.set &= !flag;
            plan.clear |= flag;
        };
        let time = |plan: &mut MountPlan, kind: u64| {
            plan.set = plan.set & !sys::ATTR_ATIME | kind;
            plan.clear |= sys::ATTR_ATIME;
        };
        match option.as_str() {
            "bind" => bind = true,
            "rbind" => (bind, recursive) = (true, true),
            "defaults" => {}
            "tmpcopyup" if kind == "tmpfs" => copied_up = true,
            "ro" => on(&mut plan, sys::ATTR_RDONLY),
            "rro" => plan.set_recursive |= sys::ATTR_RDONLY,
            "rw" => off(&mut plan, sys::ATTR_RDONLY),
            "nosuid" => on(&mut plan, sys::ATTR_NOSUID),
            "suid" => off(&mut plan, sys::ATTR_NOSUID),
            "nodev" => on(&mut plan, sys::ATTR_NODEV),
            "dev" => off(&mut plan, sys::ATTR_NODEV),
            "noexec" => on(&mut plan, sys::ATTR_NOEXEC),
            "exec" => off(&mut plan, sys::ATTR_NOEXEC),
            "nodiratime" => on(&mut plan, sys::ATTR_NODIRATIME),
            "diratime" => off(&mut plan, sys::ATTR_NODIRATIME),
            "noatime" => time(&mut plan, sys::ATTR_NOATIME),
            "strictatime" => time(&mut plan, sys::ATTR_STRICTATIME),
            "relatime" | "atime" => time(&mut plan, 0),
            "private" | "rprivate" => plan.propagation = libc::MS_PRIVATE,
            "slave" | "rslave" => plan.propagation = libc::MS_SLAVE,
            "shared" | "rshared" => plan.propagation = libc::MS_SHARED,
            "unbindable" | "runbindable" => plan.propagation = libc::MS_UNBINDABLE,
            other if is_data(kind, other) => data.push(outside(other, ids)),
            _ => return None,
        }
        if matches!(option.as_str(), "rprivate" | "rslave" | "rshared" | "runbindable") {
            plan.propagation_recursive = true;
        }
    }
    if plan.set_recursive != 0 && !bind {
        return None;
    }
    if bind {
        if !data.is_empty() {
            return None;
        }
        plan.what = MountSource::Bind {
            source: mount.source().clone()?,
            recursive,
        };
    } else {
        if plan.set & sys::ATTR_RDONLY != 0 {
            data.push("ro".into());
        }
        plan.what = MountSource::Filesystem {
            kind: kind.to_owned(),
            source: mount.source().clone().unwrap_or_else(|| kind.into()),
            options: data,
            copied_up,
        };
    }
    Some(plan)
}

/// Owners in mount options are ids of the container.
fn outside(option: &str, ids: Option<&IdMap>) -> String {
    match (option.split_once('='), ids) {
        (Some((name @ ("uid" | "gid"), value)), Some(ids)) => {
            let Ok(id) = value.parse() else {
                return option.to_owned();
            };
            let (uid, gid) = ids.outside((id, id));
            format!("{name}={}", if name == "uid" { uid } else { gid })
        }
        _ => option.to_owned(),
    }
}

fn is_data(kind: &str, option: &str) -> bool {
    let name = option.split('=').next().unwrap_or_default();
    match kind {
        "tmpfs" => matches!(
            name,
            "size" | "mode" | "uid" | "gid" | "nr_inodes" | "nr_blocks" | "inode64" | "inode32" | "huge"
        ),
        "devpts" => matches!(name, "newinstance" | "ptmxmode" | "mode" | "uid" | "gid" | "max"),
        "proc" => matches!(name, "hidepid" | "gid" | "subset"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{MountInput, SpecInput};

    fn spec(change: impl FnOnce(&mut SpecInput)) -> Spec {
        let mut input = SpecInput {
            rootfs: "/nowhere".into(),
            cgroup_path: "/creel/test".into(),
            ..SpecInput::default()
        };
        input.process.args = vec!["true".into()];
        // The cgroup mount is replaced by other mounts before the translation.
        input.mounts = vec![mounted("/sys/fs/cgroup", "tmpfs", &["ro"])];
        change(&mut input);
        input.build().unwrap()
    }

    fn mounted(destination: &str, kind: &str, options: &[&str]) -> MountInput {
        MountInput {
            destination: destination.into(),
            kind: kind.into(),
            source: "/source".into(),
            options: options.iter().map(|option| (*option).to_owned()).collect(),
            idmapped: false,
        }
    }

    fn planned(destination: &'static str, kind: &'static str, options: &'static [&str]) -> Option<MountPlan> {
        let spec = spec(|input| input.mounts.push(mounted(destination, kind, options)));
        let mounts = Plan::of(&spec)?.mounts;
        mounts
            .into_iter()
            .find(|mount| mount.destination == Path::new(destination))
    }

    #[test]
    fn unsupported_specs_have_no_native_plan() {
        assert!(Plan::of(&spec(|_| ())).is_some());
        assert!(Plan::of(&spec(|input| input.process.terminal = true)).is_some());
        assert!(planned("/data", "bind", &["rbind", "rro"]).is_some());
        assert!(Plan::of(&spec(|input| input.rootfs_propagation = "shared".into())).is_none());
        assert!(Plan::of(&spec(|input| input.mounts.clear())).is_none());
        for (destination, kind, options) in [
            ("/data", "bind", &["idmap"] as &[&str]),
            ("/data", "tmpfs", &["rro"]),
            ("/data", "tmpfs", &["remount"]),
            ("/data", "nfs", &["addr=192.0.2.1"]),
            ("/proc", "bind", &["ro"]),
        ] {
            assert!(
                planned(destination, kind, options).is_none(),
                "{destination} {options:?}"
            );
        }
    }

    #[test]
    fn last_of_conflicting_mount_options_wins() {
        let mount = planned(
            "/data",
            "bind",
            &["ro", "nosuid", "rw", "noatime", "relatime", "rprivate"],
        )
        .unwrap();
        assert_eq!(mount.set, sys::ATTR_NOSUID);
        assert_eq!(mount.clear, sys::ATTR_RDONLY | sys::ATTR_ATIME);
        assert_eq!(
            (mount.propagation, mount.propagation_recursive),
            (libc::MS_PRIVATE, true)
        );
        assert!(matches!(mount.what, MountSource::Bind { recursive: true, .. }));
        let mount = planned("/data", "tmpfs", &["size=1m", "mode=700", "ro", "noexec"]).unwrap();
        assert_eq!(mount.set, sys::ATTR_RDONLY | sys::ATTR_NOEXEC);
        match mount.what {
            MountSource::Filesystem { kind, options, .. } => {
                assert_eq!(
                    (kind.as_str(), options.join(",")),
                    ("tmpfs", "size=1m,mode=700,ro".into())
                );
            }
            other => panic!("{other:?}"),
        }
    }
}
