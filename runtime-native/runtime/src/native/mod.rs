//! Creel's own runtime. It creates containers in few steps: one fork into all namespaces, mounts through descriptors, and the
//! process joins its cgroups itself. Rare options, and operations on existing containers, are left to libcontainer.

mod cgroup;
mod copy_up;
mod empty_mount_namespace;
mod exec;
mod filesystem;
mod init;
mod init_channel;
mod plan;
mod sources;
mod terminal;

use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use oci_spec::runtime::LinuxResources;

use crate::RuntimeError;
use crate::executor::CommandExecutor;
use crate::hooks::{HookPoint, run_hooks};
use crate::libcontainer_runtime::{self, LibcontainerRuntime};
use crate::oci_runtime::{Bundle, ContainerState, OciRuntime, Stdio};
use crate::sys::{self, CloneParent};
pub use empty_mount_namespace::{mounts_file, prepare_mounts};
use init_channel::InitMessage;
use plan::Plan;
use sources::Sources;

/// The FIFO in the state directory through which the start is signalled.
const START_FIFO: &str = "start";
/// The file with the process id of a container that was created here.
const PID_FILE: &str = "init.pid";

/// The files that a runtime keeps in the state directory, besides directories.
pub const RUNTIME_FILES: [&str; 2] = [START_FIFO, PID_FILE];

/// The default runtime: creates common containers itself, and others through libcontainer.
#[derive(Clone, Copy, Debug, Default)]
pub struct NativeRuntime;

impl OciRuntime for NativeRuntime {
    fn create(&self, bundle: &Bundle, stdio: Stdio) -> Result<i32, RuntimeError> {
        match create_native(bundle, &stdio, CloneParent::ParentOfCaller)? {
            Some(pid) => Ok(pid),
            None => LibcontainerRuntime.create(bundle, stdio),
        }
    }

    fn create_at_once(&self, bundle: &Bundle, stdio: &Stdio) -> Option<Result<i32, RuntimeError>> {
        create_native(bundle, stdio, CloneParent::Caller).transpose()
    }

    fn start_at_once(&self, bundle: &Bundle) -> Option<Result<(), RuntimeError>> {
        let path = bundle.state_dir.join(START_FIFO);
        let opened = OpenOptions::new()
            .write(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(&path);
        let result = match opened {
            Err(err) if err.kind() == io::ErrorKind::NotFound => return None,
            // Nobody reads from the FIFO, so the process has exited.
            Err(err) if err.raw_os_error() == Some(libc::ENXIO) => {
                Err(RuntimeError::State("container is not running".into()))
            }
            Err(err) => Err(RuntimeError::io("open", &path, err)),
            Ok(mut file) => file
                .write_all(b"1")
                .map_err(|err| RuntimeError::io("write", &path, err)),
        };
        creel_failure::remove_leftover(&path);
        Some(result)
    }

    fn start(&self, bundle: &Bundle) -> Result<(), RuntimeError> {
        match self.start_at_once(bundle) {
            Some(result) => result,
            None => LibcontainerRuntime.start(bundle),
        }
    }

    fn exec(&self, bundle: &Bundle, process: &Path, stdio: Stdio) -> Result<i32, RuntimeError> {
        if let Some(init) = pid_of(bundle)? {
            let (spec, executor) = libcontainer_runtime::load_exec(bundle, process, &stdio)?;
            if spec.process().as_ref().is_some_and(exec::known) {
                return exec::make(bundle, init, &spec, &executor, stdio);
            }
            libcontainer_runtime::register_with_libcontainer(bundle, init)?;
        }
        LibcontainerRuntime.exec(bundle, process, stdio)
    }

    fn kill(&self, bundle: &Bundle, pid: i32, signal: i32, all: bool) -> Result<(), RuntimeError> {
        LibcontainerRuntime.kill(bundle, pid, signal, all)
    }

    fn pause(&self, bundle: &Bundle) -> Result<(), RuntimeError> {
        LibcontainerRuntime.pause(bundle)
    }

    fn resume(&self, bundle: &Bundle) -> Result<(), RuntimeError> {
        LibcontainerRuntime.resume(bundle)
    }

    fn update(&self, bundle: &Bundle, resources: &LinuxResources) -> Result<(), RuntimeError> {
        LibcontainerRuntime.update(bundle, resources)
    }

    fn state(&self, bundle: &Bundle) -> Result<ContainerState, RuntimeError> {
        let Some(pid) = pid_of(bundle)? else {
            return LibcontainerRuntime.state(bundle);
        };
        let begun = !bundle.state_dir.join(START_FIFO).exists();
        Ok(ContainerState::of(pid, begun, &bundle.cgroup))
    }

    fn delete(&self, bundle: &Bundle) -> Result<(), RuntimeError> {
        LibcontainerRuntime.delete(bundle)?;
        for name in RUNTIME_FILES {
            let path = bundle.state_dir.join(name);
            match fs::remove_file(&path) {
                Err(err) if err.kind() != io::ErrorKind::NotFound => {
                    return Err(RuntimeError::io("remove", &path, err));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Whether a container with this spec is created here.
#[cfg(test)]
pub(crate) fn is_planned(spec: &oci_spec::runtime::Spec) -> bool {
    Plan::of(spec).is_some()
}

/// Creates a container here. None if libcontainer is needed, or if a child of this process would take longer than
/// `create_at_once` may.
fn create_native(bundle: &Bundle, stdio: &Stdio, parent: CloneParent) -> Result<Option<i32>, RuntimeError> {
    sys::check_kernel()?;
    let (spec, executor) = &libcontainer_runtime::load(bundle, stdio)?;
    if let Some(plan) = Plan::of(spec) {
        let at_once =
            spec.hooks().is_none() && plan.joined.iter().all(|(flag, _)| *flag != libc::CLONE_NEWPID);
        if parent == CloneParent::Caller && !at_once {
            return Ok(None);
        }
        if let Some(cgroup) = cgroup::prepare(bundle, plan.resources)? {
            let stdio = stdio
                .try_clone()
                .map_err(|err| failed("pass the streams on", err))?;
            return make(bundle, &plan, executor, cgroup, stdio, parent).map(Some);
        }
    }
    let mounts = spec.mounts().iter().flatten();
    if mounts.into_iter().any(|mount| mount.uid_mappings().is_some()) {
        let text = "a container with a user namespace does not support a shared root, an unusual mount type or, on \
                    cgroup v2, the host's view of the cgroups";
        return Err(RuntimeError::Invalid(text.into()));
    }
    Ok(None)
}

fn make(
    bundle: &Bundle,
    plan: &Plan,
    executor: &CommandExecutor,
    cgroup: cgroup::PreparedCgroup,
    stdio: Stdio,
    parent: CloneParent,
) -> Result<i32, RuntimeError> {
    let (channel, report) = init_channel::pair().map_err(|err| failed("make a socket", err))?;
    let streams = init::Streams::open(stdio)?;
    let start = create_start_fifo(&bundle.state_dir)?;
    let sources = Sources::open(plan).map_err(|text| libcontainer_runtime::classify_error(&text))?;
    let later = libc::CLONE_NEWCGROUP | if sources.start_empty { libc::CLONE_NEWNS } else { 0 };
    // SAFETY: plain calls; nobody else may look into a process that holds the host's files on its way into a container.
    unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0) };
    if let Some((flag, path)) = plan.joined.iter().find(|(flag, _)| *flag == libc::CLONE_NEWPID) {
        let file = File::open(path).map_err(|err| RuntimeError::io("open namespace", path, err))?;
        // SAFETY: an open descriptor. It is the child that will be in it.
        let entered = sys::check(unsafe { libc::setns(file.as_raw_fd(), *flag) }.into());
        entered.map_err(|err| RuntimeError::io("enter namespace", path, err))?;
    }
    let (tasks, unified) = (cgroup.tasks, cgroup.unified);
    // SAFETY: the format is called in a process with a single thread.
    let forked = unsafe { sys::fork(parent, plan.new & !later, unified.as_ref()) };
    let pid = forked.map_err(|err| failed("make the container's process", err))?;
    let handles = init::InitHandles {
        tasks,
        report,
        start,
        streams,
    };
    if pid == 0 {
        drop(channel);
        init::run(plan, executor, bundle, sources, handles);
    }
    // The socket is closed once the child has closed its copy, too.
    drop((handles, sources));
    let path = bundle.state_dir.join(PID_FILE);
    fs::write(&path, pid.to_string()).map_err(|err| RuntimeError::io("write", &path, err))?;
    loop {
        match channel
            .next()
            .map_err(|err| failed("wait for the container's process", err))?
        {
            InitMessage::Ready => break,
            InitMessage::Closed => return Err(killed(bundle)),
            InitMessage::Failure(text) => return Err(libcontainer_runtime::classify_error(&text)),
            InitMessage::NamespacesReady => {
                let state = bundle.oci_state(plan.spec, "creating", pid);
                for point in [HookPoint::Prestart, HookPoint::CreateRuntime] {
                    run_hooks(plan.spec, point, &state)?;
                }
                channel
                    .hooks_done(pid)
                    .map_err(|err| failed("send to the container's process", err))?;
            }
        }
    }
    Ok(pid)
}

fn killed(bundle: &Bundle) -> RuntimeError {
    let why = match crate::cgroup::Cgroup::new(&bundle.cgroup).oom_kills() {
        0 => "",
        _ => " because it was out of memory: raise the memory limit",
    };
    RuntimeError::Failed(format!(
        "the container's process was killed before it could be started{why}"
    ))
}

fn failed(what: &str, source: io::Error) -> RuntimeError {
    RuntimeError::Io {
        what: what.to_owned(),
        source,
    }
}

/// The FIFO on which the container's process waits. It is also opened for writing, otherwise a reader would see its end.
fn create_start_fifo(state_dir: &Path) -> Result<File, RuntimeError> {
    let path: PathBuf = state_dir.join(START_FIFO);
    let make = || {
        let name = CString::new(path.as_os_str().as_bytes())?;
        // SAFETY: the path outlives the call.
        sys::check(unsafe { libc::mkfifo(name.as_ptr(), 0o600) }.into())?;
        OpenOptions::new().read(true).write(true).open(&path)
    };
    make().map_err(|err| RuntimeError::io("make", &path, err))
}

fn pid_of(bundle: &Bundle) -> Result<Option<i32>, RuntimeError> {
    let path = bundle.state_dir.join(PID_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => Ok(text.trim().parse().ok()),
        Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(err) => Err(RuntimeError::io("read", &path, err)),
    }
}
