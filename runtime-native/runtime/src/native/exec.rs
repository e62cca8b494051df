//! Runs another process in a running container.

use std::fs::{self, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::PathBuf;

use libcontainer::workload::Executor;
use oci_spec::runtime::{Process, Spec};

use super::init::{self, Streams};
use super::init_channel::{self, InitChannel, InitMessage};
use super::{cgroup, failed, terminal};
use crate::RuntimeError;
use crate::executor::CommandExecutor;
use crate::libcontainer_runtime;
use crate::oci_runtime::{Bundle, Stdio};
use crate::sys::{self, CloneParent, Outcome, check, context};
use crate::user_namespace::IdMap;

/// The namespaces in the order of joining: mounts late, since they change what paths mean, and users last, since they
/// take away privileges.
const KINDS: [(&str, i32); 7] = [
    ("ipc", libc::CLONE_NEWIPC),
    ("uts", libc::CLONE_NEWUTS),
    ("net", libc::CLONE_NEWNET),
    ("cgroup", libc::CLONE_NEWCGROUP),
    ("pid", libc::CLONE_NEWPID),
    ("mnt", libc::CLONE_NEWNS),
    ("user", libc::CLONE_NEWUSER),
];

/// Whether the process can be created here. Otherwise libcontainer does it.
pub(super) fn known(process: &Process) -> bool {
    process.selinux_label().is_none()
        && process.scheduler().is_none()
        && process.io_priority().is_none()
        && process.exec_cpu_affinity().is_none()
}

/// Creates the process as a child of this process's parent. Returns its process id.
pub(super) fn make(
    bundle: &Bundle,
    init: i32,
    spec: &Spec,
    executor: &CommandExecutor,
    stdio: Stdio,
) -> Result<i32, RuntimeError> {
    let (channel, report) = init_channel::pair().map_err(|err| failed("make a socket", err))?;
    let streams = Streams::open(stdio)?;
    let mut namespaces = Vec::new();
    for (kind, flag) in KINDS.iter().filter(|(kind, _)| !same_namespace(kind, init)) {
        let path = PathBuf::from(format!("/proc/{init}/ns/{kind}"));
        let file = File::open(&path).map_err(|err| RuntimeError::io("open namespace", &path, err))?;
        namespaces.push((*kind, *flag, file));
    }
    let cgroup::PreparedCgroup { tasks, unified } = cgroup::find(bundle)?;
    // SAFETY: plain calls; nobody else may look into a process that holds the host's files on its way into a container.
    unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0) };
    if let Some((_, flag, file)) = namespaces.iter().find(|(kind, ..)| *kind == "pid") {
        // SAFETY: an open descriptor. It is the child that will be in it.
        let entered = check(unsafe { libc::setns(file.as_raw_fd(), *flag) }.into());
        entered.map_err(|err| failed("enter the container's pid namespace", err))?;
    }
    // SAFETY: the format is called in a process with a single thread.
    let fork = |into: Option<&OwnedFd>| unsafe { sys::fork(CloneParent::ParentOfCaller, 0, into) };
    let forked = fork(unified.as_ref()).or_else(|err| {
        // A cgroup takes no processes once it has enabled controllers for its children, as systemd and dockerd do.
        let is_inner = err.raw_os_error() == Some(libc::EBUSY) && bundle.sub_cgroup.is_none();
        match cgroup::of_init(bundle, init) {
            Some(leaf) if is_inner => fork(Some(&leaf)),
            _ => Err(err),
        }
    });
    let pid = forked.map_err(|err| failed("make the process", err))?;
    if pid == 0 {
        drop(channel);
        run(bundle, spec, executor, namespaces, tasks, &report, streams);
    }
    drop((report, streams, tasks));
    match channel
        .next()
        .map_err(|err| failed("wait for the process", err))?
    {
        InitMessage::Failure(text) => Err(libcontainer_runtime::classify_error(&text)),
        _ => Ok(pid),
    }
}

/// Executes the command or exits. Never returns.
fn run(
    bundle: &Bundle,
    spec: &Spec,
    executor: &CommandExecutor,
    namespaces: Vec<(&str, i32, File)>,
    tasks: Vec<File>,
    report: &InitChannel,
    streams: Streams,
) -> ! {
    let prepared = prepare(bundle, spec, executor, namespaces, tasks, streams);
    // The channel is closed when the command is executed; until then it reports failures.
    let failure = match prepared {
        Ok(()) => executor.exec(spec).err().map(|err| err.to_string()),
        Err(text) => Some(text),
    };
    report.fail(&failure.unwrap_or_default());
    // SAFETY: ends this process without the destructors of its maker's objects.
    unsafe { libc::_exit(127) }
}

fn prepare(
    bundle: &Bundle,
    spec: &Spec,
    executor: &CommandExecutor,
    namespaces: Vec<(&str, i32, File)>,
    tasks: Vec<File>,
    streams: Streams,
) -> Outcome<()> {
    init::join_cgroups(tasks)?;
    init::new_session()?;
    if let Streams::Files(files) = &streams {
        init::take_streams(files)?;
    }
    sys::new_keyring();
    let process = spec.process().as_ref().ok_or("no process in the spec")?;
    if let Some(score) = process.oom_score_adj() {
        let written = fs::write("/proc/self/oom_score_adj", score.to_string());
        context(written, || format!("set the out-of-memory score to {score}"))?;
    }
    init::choose_apparmor_profile(process)?;
    let is_users = |kind: &str| kind == "user";
    let (users, others): (Vec<_>, Vec<_>) = namespaces.into_iter().partition(|(kind, ..)| is_users(kind));
    for (kind, flag, file) in others.into_iter().filter(|(kind, ..)| *kind != "pid") {
        // SAFETY: an open descriptor.
        let entered = check(unsafe { libc::setns(file.as_raw_fd(), flag) }.into());
        context(entered, || format!("enter the container's {kind} namespace"))?;
    }
    if let Streams::Terminal(socket) = &streams {
        let root = context(File::open("/"), || "open the root".into())?.into();
        terminal::take(socket, &root, process, IdMap::of(spec).as_ref(), false)?;
    }
    init::keep_files(bundle.keep_fds)?;
    drop(streams);
    init::limit(process)?;
    for (.., file) in users {
        init::enter_users(&file.into())?;
    }
    init::prepare_command(spec, executor)
}

fn same_namespace(kind: &str, pid: i32) -> bool {
    let name = |who: &str| fs::read_link(format!("/proc/{who}/ns/{kind}")).ok();
    // If a namespace cannot be read, joining it will report the reason.
    name("self").is_some_and(|own| Some(own) == name(&pid.to_string()))
}
