//! Detects which resource limits the kernel supports.

use std::fs;
use std::path::Path;

use crate::cgroup::Cgroup;

/// Supported limits, by Docker's names.
#[derive(Clone, Copy, Debug, Default)]
pub struct KernelFeatures {
    /// Memory limits and reservations.
    pub memory_limit: bool,
    /// CPU shares.
    pub cpu_shares: bool,
    /// CPU quotas and periods.
    pub cpu_quota: bool,
    /// Sets of CPUs and memory nodes.
    pub cpuset: bool,
    /// Limits for the number of processes.
    pub pids_limit: bool,
    /// Block I/O weights.
    pub blkio_weight: bool,
    /// Block I/O weights per device.
    pub blkio_weight_device: bool,
    /// Limits for bytes and operations per second of a device.
    pub blkio_throttle: bool,
    /// Processes can wait instead of being killed when out of memory.
    pub oom_kill_disable: bool,
    /// Swappiness can be set.
    pub memory_swappiness: bool,
    /// Swap can be limited.
    pub swap_limit: bool,
}

impl KernelFeatures {
    /// Detects the features of this machine.
    pub fn detect() -> Self {
        let root = Path::new("/sys/fs/cgroup");
        match fs::read_to_string(root.join("cgroup.controllers")) {
            Ok(controllers) => Self::of_v2(root, &controllers),
            Err(_) => Self::of_v1(root),
        }
    }

    fn of_v2(root: &Path, controllers: &str) -> Self {
        let has = |controller: &str| controllers.split_whitespace().any(|name| name == controller);
        // Only a cgroup that has the controller, and so its `usual` file, shows whether the kernel has an optional one.
        let offers = |usual, optional| children_have(root, optional) || !children_have(root, usual);
        let io = has("io");
        let bfq = children_have(root, "io.bfq.weight");
        Self {
            memory_limit: has("memory"),
            cpu_shares: has("cpu"),
            cpu_quota: has("cpu") && offers("cpu.weight", "cpu.max"),
            cpuset: has("cpuset"),
            pids_limit: has("pids"),
            blkio_weight: io
                && (bfq || root.join("io.cost.qos").exists() || children_have(root, "io.weight")),
            blkio_weight_device: io && bfq,
            blkio_throttle: io,
            oom_kill_disable: false,
            memory_swappiness: false,
            swap_limit: has("memory") && offers("memory.max", "memory.swap.max"),
        }
    }

    fn of_v1(root: &Path) -> Self {
        let has = |file: &str| root.join(file).exists();
        let child = Cgroup::new("/child");
        let mounted = |controller| child.directories().find(|each| each.has(controller));
        let cpu_has = |file| mounted("cpu").is_some_and(|cpu| cpu.path.with_file_name(file).exists());
        // The root cgroup has no weight files.
        let bfq = has("blkio/blkio.bfq.io_serviced");
        Self {
            memory_limit: mounted("memory").is_some(),
            cpu_shares: cpu_has("cpu.shares"),
            cpu_quota: cpu_has("cpu.cfs_quota_us"),
            cpuset: mounted("cpuset").is_some(),
            pids_limit: mounted("pids").is_some(),
            blkio_weight: bfq || has("blkio/blkio.weight"),
            blkio_weight_device: bfq || has("blkio/blkio.weight_device"),
            blkio_throttle: has("blkio/blkio.throttle.read_bps_device"),
            oom_kill_disable: has("memory/memory.oom_control"),
            memory_swappiness: has("memory/memory.swappiness"),
            swap_limit: has("memory/memory.memsw.limit_in_bytes"),
        }
    }
}

fn children_have(root: &Path, file: &str) -> bool {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries.take(100).any(|entry| entry.path().join(file).exists())
}
