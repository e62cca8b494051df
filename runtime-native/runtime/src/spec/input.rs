use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::user_namespace::IdMap;

/// Describes a container in Docker's terms. `SpecInput::default()` has Docker's default confinement and no network.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct SpecInput {
    /// The first process.
    pub process: ProcessInput,
    /// The root file system, which is already mounted.
    pub rootfs: PathBuf,
    /// Whether the root is mounted read-only.
    pub readonly_rootfs: bool,
    /// Mount propagation of the root: `private`, `slave`, `shared` and their `r…` forms; empty for slave.
    pub rootfs_propagation: String,
    /// The container's host name.
    pub hostname: Option<String>,
    /// The container's NIS domain name.
    pub domainname: Option<String>,
    /// Size of /dev/shm in bytes; 0 for none.
    pub shm_size: u64,
    /// Mounts besides the default ones. One with the same destination as a default mount replaces it.
    pub mounts: Vec<MountInput>,
    /// Paths hidden from the container; none for Docker's defaults.
    pub masked_paths: Option<Vec<String>>,
    /// Paths that are read-only in the container; none for Docker's defaults.
    pub readonly_paths: Option<Vec<String>>,
    /// Added capabilities, with or without `CAP_`; `ALL` for all.
    pub cap_add: Vec<String>,
    /// Dropped capabilities, likewise.
    pub cap_drop: Vec<String>,
    /// All capabilities, all devices, nothing masked, no seccomp policy.
    pub privileged: bool,
    /// Devices of the host that the container can use.
    pub devices: Vec<DeviceInput>,
    /// Which namespaces are its own.
    pub namespaces: Namespaces,
    /// The id map, if the container has a user namespace.
    pub ids: Option<IdMap>,
    /// The path of the cgroup, absolute in each hierarchy.
    pub cgroup_path: String,
    /// Resource limits.
    pub resources: ResourcesInput,
    /// Process limits.
    pub ulimits: Vec<Ulimit>,
    /// Sysctls of the container's namespaces.
    pub sysctls: BTreeMap<String, String>,
    /// Whether the container's processes cannot gain privileges, for example by set-user-id programs.
    pub no_new_privileges: bool,
    /// The seccomp policy.
    pub seccomp: SeccompInput,
    /// The AppArmor profile, which must be loaded.
    pub apparmor_profile: Option<String>,
    /// Preference for being killed when the machine is out of memory, from -1000 to 1000.
    pub oom_score_adj: Option<i32>,
    /// OCI annotations.
    pub annotations: BTreeMap<String, String>,
}

impl Default for SpecInput {
    fn default() -> Self {
        Self {
            process: ProcessInput::default(),
            rootfs: PathBuf::new(),
            readonly_rootfs: false,
            rootfs_propagation: String::new(),
            hostname: None,
            domainname: None,
            shm_size: 64 << 20,
            mounts: Vec::new(),
            masked_paths: None,
            readonly_paths: None,
            cap_add: Vec::new(),
            cap_drop: Vec::new(),
            privileged: false,
            devices: Vec::new(),
            namespaces: Namespaces::default(),
            ids: None,
            cgroup_path: String::new(),
            resources: ResourcesInput::default(),
            ulimits: Vec::new(),
            sysctls: BTreeMap::new(),
            no_new_privileges: false,
            seccomp: SeccompInput::Default,
            apparmor_profile: None,
            oom_score_adj: None,
            annotations: BTreeMap::new(),
        }
    }
}

/// A process of a container: the first one or an exec.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessInput {
    /// The command and its arguments.
    pub args: Vec<String>,
    /// `NAME=value` entries.
    pub env: Vec<String>,
    /// The working directory; empty means `/`.
    pub cwd: String,
    /// The user that runs it.
    pub user: User,
    /// Whether it has a terminal.
    pub terminal: bool,
    /// Height and width of the terminal at the start.
    pub console_size: Option<(u64, u64)>,
}

/// A user by numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct User {
    /// User id.
    pub uid: u32,
    /// Primary group id.
    pub gid: u32,
    /// Further group ids.
    pub additional_gids: Vec<u32>,
}

/// One mount.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MountInput {
    /// The destination in the container.
    pub destination: PathBuf,
    /// `bind`, `tmpfs` or another type.
    pub kind: String,
    /// The source: a path of the host for `bind`.
    pub source: PathBuf,
    /// OCI mount options: `rbind`, `ro`, `rprivate`, `size=64m`, …
    pub options: Vec<String>,
    /// Whether the owners of its files are mapped to the container's user namespace.
    #[serde(rename = "shown_inside")]
    pub idmapped: bool,
}

/// A device of the host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeviceInput {
    /// Path on the host.
    pub host_path: PathBuf,
    /// Path in the container.
    pub container_path: PathBuf,
    /// Access: letters of `rwm`.
    pub access: String,
}

/// Whether a namespace is new, the host's, or an existing one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NamespaceMode {
    /// A new one.
    #[default]
    New,
    /// The host's.
    Host,
    /// The one at this path.
    Path(PathBuf),
}

/// The namespaces of a container. It always has its own mount namespace.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Namespaces {
    /// Network.
    pub network: NamespaceMode,
    /// Process ids.
    pub pid: NamespaceMode,
    /// System V IPC and POSIX message queues.
    pub ipc: NamespaceMode,
    /// Host name.
    pub uts: NamespaceMode,
    /// User and group ids: the host's, or the namespace at a path with the id map in `SpecInput::ids`.
    pub user: NamespaceMode,
    /// The view of cgroups. Docker's default is the host's on v1 and a new one on v2.
    pub cgroup: NamespaceMode,
}

impl Default for Namespaces {
    fn default() -> Self {
        let cgroup = if crate::cgroup::is_v2_only() {
            NamespaceMode::New
        } else {
            NamespaceMode::Host
        };
        let new = NamespaceMode::New;
        Self {
            network: new.clone(),
            pid: new.clone(),
            ipc: new.clone(),
            uts: new,
            user: NamespaceMode::Host,
            cgroup,
        }
    }
}

/// Resource limits of a container; 0 or none for no limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ResourcesInput {
    /// Memory in bytes.
    pub memory: i64,
    /// Soft memory limit in bytes, applied when the machine is short of memory.
    pub memory_reservation: i64,
    /// Memory and swap together in bytes; -1 for unlimited swap, 0 for twice the memory.
    pub memory_swap: i64,
    /// Relative CPU weight; the default is 1024.
    pub cpu_shares: u64,
    /// CPU time per period, in microseconds.
    pub cpu_quota: i64,
    /// The period in microseconds.
    pub cpu_period: u64,
    /// Billionths of a CPU, instead of quota and period.
    pub nano_cpus: i64,
    /// CPUs it may use: `0-2,4`.
    pub cpuset_cpus: String,
    /// Memory nodes it may use.
    pub cpuset_mems: String,
    /// Number of processes; 0 and -1 for no limit.
    pub pids: i64,
    /// Additional device rules, for example `c 1:3 rwm`.
    pub device_rules: Vec<String>,
    /// Relative block I/O weight, 10 to 1000.
    pub blkio_weight: u16,
    /// The same per device (a path on the host).
    pub blkio_weight_devices: Vec<(PathBuf, u64)>,
    /// Read limits of devices in bytes per second.
    pub blkio_read_bps: Vec<(PathBuf, u64)>,
    /// Write limits of devices in bytes per second.
    pub blkio_write_bps: Vec<(PathBuf, u64)>,
    /// Read limits of devices in operations per second.
    pub blkio_read_iops: Vec<(PathBuf, u64)>,
    /// Write limits of devices in operations per second.
    pub blkio_write_iops: Vec<(PathBuf, u64)>,
    /// Swappiness, 0 to 100.
    pub memory_swappiness: Option<u64>,
    /// Processes wait instead of being killed when the container is out of memory.
    pub oom_kill_disable: bool,
}

/// A process limit by Docker's name (`nofile`).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ulimit {
    /// The name without `RLIMIT_`, in any case.
    pub name: String,
    /// The soft limit.
    pub soft: u64,
    /// The hard limit.
    pub hard: u64,
}

/// The seccomp policy of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SeccompInput {
    /// Docker's default; no policy for a privileged container.
    #[default]
    Default,
    /// A profile as JSON.
    Profile(String),
    /// No policy.
    Unconfined,
}
