//! Creates and runs containers: the OCI spec with Docker's defaults, the seccomp policy as a BPF program, the container's
//! cgroup, and the OCI runtimes that create the processes.

mod block_io;
pub mod cgroup;
mod cgroup_mounts;
pub mod clock;
pub mod dbus;
mod device_filter;
mod error;
mod executor;
mod external_runtime;
#[cfg(test)]
mod fuzz;
mod hooks;
pub mod kernel_features;
mod libcontainer_errors;
mod libcontainer_executor;
mod libcontainer_runtime;
mod mount_targets;
mod native;
mod oci_runtime;
mod privileges;
mod proc_mounts;
mod removal;
pub mod rootfs;
mod runtimes;
pub mod seccomp;
pub mod short_path;
pub mod spec;
pub mod stats;
mod sys;
pub mod user_namespace;

pub use error::{RuntimeError, in_plain_words};
pub use executor::{BLOCKED_SIGNALS_ANNOTATION, ignored_signals};
pub use external_runtime::ExternalRuntime;
pub use hooks::{HookPoint, OciState, check_hooks, run_hooks};
pub use libcontainer_runtime::LibcontainerRuntime;
pub use native::{NativeRuntime, RUNTIME_FILES, mounts_file, prepare_mounts};
pub use oci_runtime::{Bundle, ContainerState, OciRuntime, Stdio};
pub use oci_spec::runtime as oci;
pub use privileges::NAMES as CAPABILITIES;
pub use removal::remove_state_dir;
pub use runtimes::runtime_for;
pub use sys::{check_kernel, close_others};
