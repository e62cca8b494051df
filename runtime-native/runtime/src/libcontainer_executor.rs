//! The last steps of a process that libcontainer has prepared.

use std::collections::HashMap;
use std::os::fd::RawFd;
use std::{fs, io};

use libcontainer::oci_spec::runtime::Spec;
use libcontainer::workload::{Executor, ExecutorError, ExecutorSetEnvsError, ExecutorValidationError};

use crate::executor::CommandExecutor;
use crate::sys::new_keyring;

/// Closes the directories that libcontainer has left open, before the command is looked up.
///
/// One of them is a /proc with the host's processes. Close-on-exec is too late: the path of the command or its interpreter
/// can lead through /proc/self/fd (CVE-2024-21626).
#[derive(Clone)]
pub(crate) struct LibcontainerExecutor(pub(crate) CommandExecutor);

impl Executor for LibcontainerExecutor {
    fn validate(&self, spec: &Spec) -> Result<(), ExecutorValidationError> {
        close_directories().map_err(|err| {
            ExecutorValidationError::ArgValidationError(format!("list the open files: {err}"))
        })?;
        self.0.validate(spec)
    }

    fn setup_envs(&self, envs: HashMap<String, String>) -> Result<(), ExecutorSetEnvsError> {
        self.0.setup_envs(envs)
    }

    fn exec(&self, spec: &Spec) -> Result<(), ExecutorError> {
        // libcontainer leaves the process in the engine's session keyring.
        new_keyring();
        self.0.exec(spec)
    }
}

/// Leaves those open that the command is meant to inherit.
fn close_directories() -> io::Result<()> {
    let entries = match fs::read_dir("/proc/self/fd") {
        // Without /proc, no path leads to a descriptor.
        Err(err) if err.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    let open: Vec<RawFd> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for fd in open {
        // SAFETY: an all-zero structure is valid. From here on, libcontainer uses only its sockets and pipes.
        unsafe {
            let mut status: libc::stat = std::mem::zeroed();
            let is_directory =
                libc::fstat(fd, &mut status) == 0 && status.st_mode & libc::S_IFMT == libc::S_IFDIR;
            if is_directory && libc::fcntl(fd, libc::F_GETFD) & libc::FD_CLOEXEC != 0 {
                libc::close(fd);
            }
        }
    }
    Ok(())
}
