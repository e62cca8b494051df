//! The container's init process, from its creation to the execution of the command.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;

use libcontainer::workload::Executor;
use oci_spec::runtime::{PosixRlimitType, Process, Spec};

use super::init_channel::InitChannel;
use super::plan::Plan;
use super::sources::Sources;
use super::{empty_mount_namespace, filesystem, terminal};
use crate::RuntimeError;
use crate::executor::CommandExecutor;
use crate::hooks::{HookPoint, OciState, run_hooks};
use crate::oci_runtime::{Bundle, Stdio};
use crate::rootfs::{create_dir_all, read_in_root};
use crate::short_path::ShortPath;
use crate::sys::{self, Outcome, check, context};
use crate::user_namespace::act_as;

const PASSWD_LIMIT: u64 = 1 << 20;

/// What the init process gets from its creator.
pub(super) struct InitHandles {
    /// The files for joining the v1 cgroups.
    pub(super) tasks: Vec<File>,
    /// Reports failures and progress to the creator.
    pub(super) report: InitChannel,
    /// Receives a byte when the command is to be executed.
    pub(super) start: File,
    pub(super) streams: Streams,
}

/// The source of the standard streams.
pub(super) enum Streams {
    /// Input, output, error.
    Files([OwnedFd; 3]),
    /// A terminal is created and sent to this socket.
    Terminal(UnixStream),
}

impl Streams {
    /// Opens the streams while the host's paths are still accessible.
    pub(super) fn open(stdio: Stdio) -> Result<Self, RuntimeError> {
        Ok(match stdio {
            Stdio::Pipes {
                stdin,
                stdout,
                stderr,
            } => Self::Files([stdin, stdout, stderr]),
            Stdio::Terminal { console_socket } => Self::Terminal(
                UnixStream::connect(ShortPath::of(&console_socket)?.as_str())
                    .map_err(|err| RuntimeError::io("connect to console socket", &console_socket, err))?,
            ),
        })
    }
}

/// Executes the command or exits. Never returns.
pub(super) fn run(
    plan: &Plan,
    executor: &CommandExecutor,
    bundle: &Bundle,
    sources: Sources,
    handles: InitHandles,
) -> ! {
    let InitHandles {
        tasks,
        report,
        mut start,
        streams,
    } = handles;
    let prepared = prepare(plan, executor, bundle, sources, tasks, &report, streams).and_then(|state| {
        // The command must not inherit its creator's files, and this process must not keep them open while it waits.
        let own = vec![report.as_raw_fd(), start.as_raw_fd()];
        let closed = sys::close_others(3 + bundle.keep_fds, own);
        context(closed, || "keep files from the command".into())?;
        context(report.ready().map(|()| state), || "say that it is ready".into())
    });
    let state = match prepared {
        Ok(state) => state,
        Err(text) => {
            report.fail(&text);
            // SAFETY: ends this process without the destructors of its maker's objects.
            unsafe { libc::_exit(1) };
        }
    };
    drop(report);
    // Done while the creator reports that the container is ready. With hooks it has to wait: they may do what the command
    // may not.
    let confined = state.is_none().then(|| executor.confined(plan.spec));
    let mut byte = [0];
    loop {
        match start.read(&mut byte) {
            Ok(1) => break,
            Err(err) if err.kind() == std::io::ErrorKind::Interrupted => {}
            // SAFETY: as above.
            _ => unsafe { libc::_exit(1) },
        }
    }
    drop(start);
    if let Some(state) = state
        && let Err(err) = run_hooks(plan.spec, HookPoint::StartContainer, &state)
    {
        // The exit code tells of the failure too.
        let _ = writeln!(std::io::stderr(), "{err}");
        // SAFETY: as above.
        unsafe { libc::_exit(1) };
    }
    // A failure has been reported on the container's standard error by then.
    if let Ok(command) = confined.unwrap_or_else(|| executor.confined(plan.spec)) {
        command.execute();
    }
    // SAFETY: as above.
    unsafe { libc::_exit(127) }
}

/// Sets up the container. Returns the state for hooks, if there are any.
fn prepare(
    plan: &Plan,
    executor: &CommandExecutor,
    bundle: &Bundle,
    sources: Sources,
    tasks: Vec<File>,
    report: &InitChannel,
    streams: Streams,
) -> Outcome<Option<OciState>> {
    join_cgroups(tasks)?;
    new_session()?;
    if let Streams::Files(files) = &streams {
        take_streams(files)?;
    }
    sys::new_keyring();
    // Through the host's /proc, since the container's may be read-only.
    if let Some(score) = plan.process.oom_score_adj() {
        let written = fs::write("/proc/self/oom_score_adj", score.to_string());
        context(written, || format!("set the out-of-memory score to {score}"))?;
    }
    choose_apparmor_profile(plan.process)?;
    let Sources {
        start_empty,
        root,
        binds,
        namespaces,
        user_namespace,
    } = sources;
    if start_empty {
        context(empty_mount_namespace::enter_new(), || {
            "make a mount namespace".into()
        })?;
    }
    enter_namespaces(plan, namespaces)?;
    let mut state = None;
    if plan.spec.hooks().is_some() {
        let pid = context(report.wait_for_hooks(), || "wait for the hooks".into())?;
        state = Some(bundle.oci_state(plan.spec, "creating", pid));
    }
    let users = plan.users.as_ref();
    if let Some(users) = users {
        context(act_as(users.ids.root()), || "act as the container's root".into())?;
    }
    let filesystem =
        filesystem::enter(
            plan,
            root,
            binds,
            user_namespace.as_ref(),
            start_empty,
            || match &state {
                Some(state) => {
                    run_hooks(plan.spec, HookPoint::CreateContainer, state).map_err(|err| err.to_string())
                }
                None => Ok(()),
            },
        )?;
    match &streams {
        Streams::Terminal(socket) => {
            let ids = users.map(|users| &users.ids);
            terminal::take(socket, &filesystem.root, plan.process, ids, true)?;
        }
        Streams::Files(_) => context(filesystem.take_null(), || "take the container's /dev/null".into())?,
    }
    drop((filesystem, streams));
    if let Some(state) = &mut state {
        "created".clone_into(&mut state.status);
    }
    limit(plan.process)?;
    if let Some(namespace) = &user_namespace {
        enter_users(namespace)?;
        // The namespace's root needs its own copies of these to do what root may do in a container.
        let again = plan.new & (libc::CLONE_NEWNS | libc::CLONE_NEWUTS);
        // SAFETY: a plain call of a single-threaded process.
        context(check(unsafe { libc::unshare(again) }.into()), || {
            "make namespaces".into()
        })?;
    }
    create_working_directory(plan.process);
    prepare_command(plan.spec, executor)?;
    Ok(state)
}

/// Makes the next program of this process run with its AppArmor profile. /proc must still be the host's: a container could
/// have put another file there.
pub(super) fn choose_apparmor_profile(process: &Process) -> Outcome<()> {
    let Some(name) = process
        .apparmor_profile()
        .as_deref()
        .filter(|name| !name.is_empty())
    else {
        return Ok(());
    };
    let opened = File::options().write(true).open("/proc/self/attr/apparmor/exec");
    let mut file =
        opened.map_err(|_| format!("apply the AppArmor profile {name}: this host does not use AppArmor"))?;
    match file.write_all(format!("exec {name}").as_bytes()) {
        Err(err) if err.kind() == std::io::ErrorKind::NotFound => Err(format!(
            "the AppArmor profile {name} is not loaded: load it with apparmor_parser"
        )),
        written => context(written, || format!("apply the AppArmor profile {name}")),
    }
}

/// Creates the working directory if it is on a mount that lacks it, but not through links of /proc, which may lead out of the
/// container.
fn create_working_directory(process: &Process) {
    // Entering the directory reports a failure.
    let _ = create_dir_all(Path::new("/"), process.cwd(), 0o755);
}

/// From here on the process has all capabilities in the user namespace and none outside.
pub(super) fn enter_users(namespace: &OwnedFd) -> Outcome<()> {
    // SAFETY: an open descriptor; the process has a single thread.
    let entered = unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWUSER) };
    context(check(entered.into()), || {
        "enter the container's user namespace".into()
    })
    .map(drop)
}

/// A thread that moves itself, by writing 0, does not take the global lock that moving another process takes.
pub(super) fn join_cgroups(tasks: Vec<File>) -> Outcome<()> {
    for mut task in tasks {
        context(task.write_all(b"0"), || "join the cgroup".into())?;
    }
    // Since Linux 6.2, a process keeps the daemon's CPU affinity in its new cpuset. The kernel narrows this mask to the cpuset.
    let all = [u64::MAX; 128];
    // SAFETY: the mask has the given size. After a failure the process keeps its CPUs.
    unsafe { libc::sched_setaffinity(0, size_of_val(&all), all.as_ptr().cast()) };
    Ok(())
}

pub(super) fn new_session() -> Outcome<()> {
    // SAFETY: plain calls of a single-threaded process.
    unsafe {
        libc::prctl(libc::PR_SET_NAME, c"creel-init".as_ptr());
        check(libc::setsid().into()).map_err(|err| format!("begin a session: {err}"))?;
    }
    Ok(())
}

/// Marks all open files close-on-exec, except the standard streams and the next `more` files.
pub(super) fn keep_files(more: u32) -> Outcome<()> {
    // SAFETY: a flag on descriptors.
    let closed = unsafe {
        libc::syscall(
            libc::SYS_close_range,
            3 + more,
            u32::MAX,
            libc::CLOSE_RANGE_CLOEXEC,
        )
    };
    context(check(closed), || "keep files from the command".into()).map(drop)
}

/// The last steps before the command is executed that can fail: user, command and environment.
pub(super) fn prepare_command(spec: &Spec, executor: &CommandExecutor) -> Outcome<()> {
    let process = spec.process().as_ref().ok_or("no process in the spec")?;
    become_user(process)?;
    let home = home_of(process.user().uid());
    let command = executor.validate(spec);
    command.map_err(|err| err.to_string())?;
    let environment = home.map(|home| ("HOME".to_owned(), home));
    let set = executor.setup_envs(environment.into_iter().collect());
    set.map_err(|err| err.to_string())
}

pub(super) fn take_streams(files: &[OwnedFd; 3]) -> Outcome<()> {
    for (number, stream) in files.iter().enumerate() {
        // SAFETY: both are open descriptors.
        let taken = unsafe { libc::dup2(stream.as_raw_fd(), number as i32) };
        context(check(taken.into()), || "take the standard streams".into())?;
    }
    Ok(())
}

/// Joins the existing namespaces. New ones were created with the process, except for the cgroup namespace, whose root is the
/// current cgroup.
fn enter_namespaces(plan: &Plan, existing: Vec<(i32, &Path, File)>) -> Outcome<()> {
    for (flag, path, file) in existing {
        // SAFETY: an open descriptor.
        let entered = check(unsafe { libc::setns(file.as_raw_fd(), flag) }.into());
        context(entered, || format!("enter the namespace {}", path.display()))?;
    }
    if plan.new & libc::CLONE_NEWCGROUP != 0 {
        // SAFETY: a plain call of a single-threaded process.
        let made = unsafe { libc::unshare(libc::CLONE_NEWCGROUP) };
        context(check(made.into()), || "make a cgroup namespace".into())?;
    }
    if plan.new & libc::CLONE_NEWUTS != 0 {
        type Set = unsafe extern "C" fn(*const libc::c_char, libc::size_t) -> libc::c_int;
        let names: [(&Option<String>, Set, &str); 2] = [
            (plan.spec.hostname(), libc::sethostname, "host"),
            (plan.spec.domainname(), libc::setdomainname, "domain"),
        ];
        for (name, set, kind) in names {
            if let Some(name) = name {
                // SAFETY: the name has the length given.
                let done = unsafe { set(name.as_ptr().cast(), name.len()) };
                context(check(done.into()), || format!("set the {kind} name to {name:?}"))?;
            }
        }
    }
    Ok(())
}

/// Sets resource limits of the process. Only the host's root may raise them.
pub(super) fn limit(process: &Process) -> Outcome<()> {
    for limit in process.rlimits().iter().flatten() {
        let value = libc::rlimit {
            rlim_cur: limit.soft(),
            rlim_max: limit.hard(),
        };
        // SAFETY: the structure outlives the call.
        let set = unsafe { libc::setrlimit(resource(limit.typ()), &value) };
        context(check(set.into()), || format!("set {:?}", limit.typ()))?;
    }
    Ok(())
}

/// Sets the working directory, the groups and the user. Capabilities are kept until the command is executed.
fn become_user(process: &Process) -> Outcome<()> {
    // SAFETY: a plain call.
    unsafe { libc::umask(process.user().umask().unwrap_or(0o022)) };
    let cwd = process.cwd();
    let enter = || std::env::set_current_dir(cwd).map_err(|err| format!("chdir to {}: {err}", cwd.display()));
    // As root, which may access directories that the user may not. If root may not either, it is tried as the user.
    let entered = enter();
    let user = process.user();
    let groups = user.additional_gids().clone().unwrap_or_default();
    let (uid, gid) = (user.uid(), user.gid());
    // SAFETY: plain calls of a single-threaded process; the system calls, since the C library's speak to all threads.
    unsafe {
        let set = |result: libc::c_long, what: &str| context(check(result), || format!("set the {what}"));
        set(libc::setgroups(groups.len(), groups.as_ptr()).into(), "groups")?;
        set(
            libc::prctl(libc::PR_SET_KEEPCAPS, 1, 0, 0, 0).into(),
            "capabilities",
        )?;
        set(libc::syscall(libc::SYS_setresgid, gid, gid, gid), "group")?;
        set(libc::syscall(libc::SYS_setresuid, uid, uid, uid), "user")?;
        set(
            libc::prctl(libc::PR_SET_KEEPCAPS, 0, 0, 0, 0).into(),
            "capabilities",
        )?;
        if process.no_new_privileges().unwrap_or(false) {
            set(
                libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0).into(),
                "no_new_privileges flag",
            )?;
        }
    }
    if uid != 0 {
        let regained = crate::privileges::regain();
        context(regained, || "regain capabilities".into())?;
    }
    if entered.is_err() {
        enter()?;
    }
    // A directory that is outside of the root, or deleted, has no path.
    match std::env::current_dir() {
        Ok(path) if path.is_absolute() => Ok(()),
        _ => Err(format!(
            "the working directory {} is not in the container",
            cwd.display()
        )),
    }
}

fn resource(kind: PosixRlimitType) -> libc::__rlimit_resource_t {
    use PosixRlimitType as R;
    match kind {
        R::RlimitCpu => libc::RLIMIT_CPU,
        R::RlimitFsize => libc::RLIMIT_FSIZE,
        R::RlimitData => libc::RLIMIT_DATA,
        R::RlimitStack => libc::RLIMIT_STACK,
        R::RlimitCore => libc::RLIMIT_CORE,
        R::RlimitRss => libc::RLIMIT_RSS,
        R::RlimitNproc => libc::RLIMIT_NPROC,
        R::RlimitNofile => libc::RLIMIT_NOFILE,
        R::RlimitMemlock => libc::RLIMIT_MEMLOCK,
        R::RlimitAs => libc::RLIMIT_AS,
        R::RlimitLocks => libc::RLIMIT_LOCKS,
        R::RlimitSigpending => libc::RLIMIT_SIGPENDING,
        R::RlimitMsgqueue => libc::RLIMIT_MSGQUEUE,
        R::RlimitNice => libc::RLIMIT_NICE,
        R::RlimitRtprio => libc::RLIMIT_RTPRIO,
        R::RlimitRttime => libc::RLIMIT_RTTIME,
    }
}

/// The home directory of a user in the container's /etc/passwd.
fn home_of(uid: u32) -> Option<String> {
    let passwd = read_in_root(Path::new("/"), Path::new("/etc/passwd"), PASSWD_LIMIT).ok()?;
    let home = passwd.lines().find_map(|line| {
        let mut fields = line.split(':');
        (fields.nth(2)?.parse() == Ok(uid)).then(|| fields.nth(2).unwrap_or_default().to_owned())
    })?;
    (!home.is_empty()).then_some(home)
}
