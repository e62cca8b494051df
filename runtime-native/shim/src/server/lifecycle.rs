use std::fs;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::{Duration, Instant};

use creel_runtime::cgroup::Cgroup;
use creel_runtime::{ContainerState, Stdio};

use super::{HelperTask, REMEMBERED_EXITS, Server, console};
use crate::clock;
use crate::exit::{read_exit, write_exit};
use crate::helper::{Helper, catch_panic, die_with_shim};
use crate::lock;
use crate::log::Log;
use crate::process::{Process, Streams};
use crate::protocol::{ExitStatus, Failure, FailureKind, Reply, SOCKET_NAME};
use crate::socket::{check, pipe, set_nonblocking};

impl Server {
    /// Starts to create the container. The reply goes to the first connection.
    pub(super) fn create(&mut self) {
        if let Err(err) = self.begin_create() {
            let text = format!("create {}: {err}", self.request.bundle.id);
            self.reply(0, Reply::Failed(Failure::new(FailureKind::Internal, text)));
            self.failed = true;
        }
    }

    fn begin_create(&mut self) -> io::Result<()> {
        let mut streams = Streams::new(self.request.stdin_once, Some(self.backlogs()));
        streams.log = Some(Log::open(self.request.log.clone())?);
        let (stdio, console) = self.prepare_streams(
            &mut streams,
            self.request.terminal,
            self.request.open_stdin,
            "console.sock",
        )?;
        self.init.streams = streams;
        match self.create_at_once(&stdio) {
            Some(created) => self.created(0, console, created),
            None => {
                let request = self.request.clone();
                let helper = spawn(stdio, move |stdio| {
                    let created = request.oci_runtime().create(&request.bundle, stdio);
                    created.map_err(Failure::from)
                })?;
                self.helpers.push((
                    helper,
                    HelperTask::Create {
                        connection: 0,
                        console,
                    },
                ));
            }
        }
        Ok(())
    }

    fn create_at_once(&self, stdio: &Stdio) -> Option<Result<i32, Failure>> {
        let create = || self.runtime.create_at_once(&self.request.bundle, stdio);
        catch_panic(|| create().transpose().map_err(Failure::from)).transpose()
    }

    fn created(&mut self, connection: u64, console: Option<OwnedFd>, created: Result<i32, Failure>) {
        let created = created.and_then(|pid| {
            self.init.pid = pid;
            take_console(console, &mut self.init.streams).map(|()| pid)
        });
        if self.request.terminal {
            creel_failure::remove_leftover(self.request.bundle.state_dir.join("console.sock"));
        }
        let started = created.and_then(|pid| {
            let started = self.request.start && self.start_at_once()?;
            Ok(Reply::Process { pid, started })
        });
        match started {
            Ok(reply) => self.reply(connection, reply),
            Err(failure) => {
                self.failed = true;
                self.remove_files();
                self.reply(connection, Reply::Failed(failure));
            }
        }
    }

    /// Creates the streams of a process: returns the process's ends, and stores the shim's in `streams`. A terminal is
    /// received later.
    pub(super) fn prepare_streams(
        &self,
        streams: &mut Streams,
        terminal: bool,
        stdin: bool,
        console_name: &str,
    ) -> io::Result<(Stdio, Option<OwnedFd>)> {
        streams.terminal = terminal;
        if terminal {
            let (listener, console_socket) = console::prepare(&self.request.bundle.state_dir, console_name)?;
            return Ok((Stdio::Terminal { console_socket }, Some(listener)));
        }
        let stdin = if stdin {
            let (theirs, ours) = pipe()?;
            set_nonblocking(&ours)?;
            streams.input = Some(ours);
            theirs
        } else {
            // SAFETY: a new descriptor, ours.
            unsafe {
                let null = libc::open(c"/dev/null".as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC);
                OwnedFd::from_raw_fd(check(null)?)
            }
        };
        let (output, stdout) = pipe()?;
        let (error, stderr) = pipe()?;
        set_nonblocking(&output)?;
        set_nonblocking(&error)?;
        streams.output = Some(output);
        streams.error = Some(error);
        Ok((
            Stdio::Pipes {
                stdin,
                stdout,
                stderr,
            },
            None,
        ))
    }

    /// Handles the results of helpers, then reaps the processes that have exited: in this order, since a result says
    /// which process was created. A helper that has sent its result takes a while to exit, and nobody waits for that.
    pub(super) fn reap(&mut self, buffer: &mut [u8]) {
        let mut record = [0u8; size_of::<libc::signalfd_siginfo>()];
        while let Ok(Some(_)) = crate::socket::read(&self.signals, &mut record) {
            // A record begins with the signal's number.
            if record.starts_with(&libc::SIGTERM.to_ne_bytes()) {
                self.terminate();
            }
        }
        let answered = |(helper, _): &mut (Helper, HelperTask)| helper.finished(Duration::ZERO);
        let mut finished: Vec<_> = self.helpers.extract_if(.., answered).collect();
        self.answered_helpers
            .extend(finished.iter().map(|(helper, _)| helper.pid));
        loop {
            let mut status = 0;
            // SAFETY: the status is ours.
            let pid = unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) };
            if pid <= 0 {
                break;
            }
            if let Some(index) = self.answered_helpers.iter().position(|helper| *helper == pid) {
                self.answered_helpers.swap_remove(index);
            } else if let Some(index) = self.helpers.iter().position(|(helper, _)| helper.pid == pid) {
                finished.push(self.helpers.remove(index));
            } else {
                self.unclaimed_exits.push((pid, status));
            }
        }
        for (helper, task) in finished {
            self.helper_done(helper.result(), task);
        }
        for (pid, status) in std::mem::take(&mut self.unclaimed_exits) {
            self.ended_process(pid, status, buffer);
        }
    }

    fn helper_done(&mut self, result: Result<i32, Failure>, task: HelperTask) {
        match task {
            HelperTask::Create { connection, console } => self.created(connection, console, result),
            HelperTask::Start { connection } => {
                if result.is_ok() {
                    self.status = ContainerState::Running;
                }
                self.reply_result(connection, result.map(drop));
            }
            HelperTask::Update { connection } => self.reply_result(connection, result.map(drop)),
            HelperTask::Exec {
                connection,
                id,
                console,
                mut streams,
            } => {
                creel_failure::remove_leftover(self.request.bundle.state_dir.join(console_name(&id)));
                match result.and_then(|pid| take_console(console, &mut streams).map(|()| pid)) {
                    Ok(pid) => {
                        self.execs.insert(
                            id,
                            Process {
                                pid,
                                exit: None,
                                streams: *streams,
                            },
                        );
                        self.reply(connection, Reply::Process { pid, started: true });
                    }
                    Err(failure) => self.reply(connection, Reply::Failed(failure)),
                }
            }
        }
    }

    /// Executes the container's command, if that is possible without waiting. Returns whether it was.
    pub(super) fn start_at_once(&mut self) -> Result<bool, Failure> {
        let Some(started) = self.runtime.start_at_once(&self.request.bundle) else {
            return Ok(false);
        };
        started?;
        self.status = ContainerState::Running;
        Ok(true)
    }

    fn ended_process(&mut self, pid: i32, status: i32, buffer: &mut [u8]) {
        if pid == self.init.pid {
            // The helper that starts the container still uses its files. Its exit will bring us here again.
            if self.is_starting() {
                self.unclaimed_exits.push((pid, status));
                return;
            }
            return self.container_ended(status, buffer);
        }
        let Some((id, process)) = self
            .execs
            .iter_mut()
            .find(|(_, exec)| exec.pid == pid && exec.exit.is_none())
        else {
            // It may belong to an exec whose helper has not sent its result yet.
            if self
                .helpers
                .iter()
                .any(|(_, task)| matches!(task, HelperTask::Exec { .. } | HelperTask::Create { .. }))
            {
                self.unclaimed_exits.push((pid, status));
            }
            return;
        };
        let exit = exit_status(status, false);
        process.streams.finish(buffer);
        process.exit = Some(exit.clone());
        let id = id.clone();
        self.exits.push_back((id.clone(), exit.clone()));
        if self.exits.len() > REMEMBERED_EXITS {
            self.exits.pop_front();
        }
        self.answer_waiters(Some(&id), &exit);
    }

    fn container_ended(&mut self, status: i32, buffer: &mut [u8]) {
        let cgroup = Cgroup::new(&self.request.bundle.cgroup);
        // Without a PID namespace of its own, the container's other processes outlive the first one.
        if cgroup.is_occupied() {
            // Removing the cgroup kills them again.
            let _ = cgroup.signal_all(libc::SIGKILL);
        }
        let exit = ExitStatus {
            lease_expired: self.lease_expired,
            terminated: self.termination.is_some(),
            ..exit_status(status, cgroup.oom_kills() > 0)
        };
        self.init.streams.finish(buffer);
        self.status = ContainerState::Stopped;
        self.init.exit = Some(exit.clone());
        self.ended = Some(Instant::now());
        // The exit is recorded before it is reported. If that fails, the report has to do.
        let _ = write_exit(&self.request.bundle.state_dir, &exit);
        self.notified = self.answer_waiters(None, &exit);
        // From now on the exit record answers for the container.
        self.listener = None;
        self.lock = None;
    }

    /// Returns the connections that were notified.
    fn answer_waiters(&mut self, exec: Option<&str>, exit: &ExitStatus) -> Vec<u64> {
        let (answered, rest): (Vec<_>, Vec<_>) = std::mem::take(&mut self.waiters)
            .into_iter()
            .partition(|(_, waited)| waited.as_deref() == exec);
        self.waiters = rest;
        let notified: Vec<_> = answered.into_iter().map(|(connection, _)| connection).collect();
        for connection in &notified {
            self.reply(*connection, Reply::Exited(exit.clone()));
        }
        notified
    }

    pub(super) fn forget_finished_execs(&mut self) {
        self.execs
            .retain(|_, process| process.exit.is_none() || process.streams.waiting());
    }

    /// Removes the cgroup and the runtime's files.
    fn remove_files(&mut self) {
        // What cannot be removed now is left to `cleanup`.
        let _ = self.runtime.delete(&self.request.bundle);
        let _ = creel_runtime::remove_state_dir(&self.request.bundle.state_dir.join("exec"));
    }

    pub(super) fn leave(&mut self) {
        let state_dir = &self.request.bundle.state_dir;
        let lock = self.lock.take().or_else(|| lock::take(state_dir).ok().flatten());
        // If the lock is taken, somebody else is cleaning up; if the socket is gone, somebody has.
        // Without an exit record, only the socket shows that the command has run.
        let is_recorded = self.ended.is_none() || read_exit(state_dir).is_some();
        if lock.is_some() && is_recorded && fs::remove_file(state_dir.join(SOCKET_NAME)).is_ok() {
            self.remove_files();
        }
        drop(lock);
        for connection in std::mem::take(&mut self.delete_requests) {
            self.reply(connection, Reply::Done);
        }
    }
}

/// Runs `work` in a helper that has the process's ends of the streams.
pub(super) fn spawn(stdio: Stdio, work: impl FnOnce(Stdio) -> Result<i32, Failure>) -> io::Result<Helper> {
    let keep = match &stdio {
        Stdio::Pipes {
            stdin,
            stdout,
            stderr,
        } => vec![stdin.as_raw_fd(), stdout.as_raw_fd(), stderr.as_raw_fd()],
        Stdio::Terminal { .. } => Vec::new(),
    };
    Helper::spawn(&keep, move || {
        die_with_shim();
        work(stdio)
    })
}

pub(super) fn console_name(exec: &str) -> String {
    format!("console-{exec:.64}.sock")
}

fn take_console(console: Option<OwnedFd>, streams: &mut Streams) -> Result<(), Failure> {
    match console {
        Some(listener) => console::receive_terminal(&listener, streams)
            .map_err(|err| Failure::new(FailureKind::Internal, format!("terminal: {err}"))),
        None => Ok(()),
    }
}

fn exit_status(status: i32, oom_killed: bool) -> ExitStatus {
    let signal = libc::WIFSIGNALED(status).then(|| libc::WTERMSIG(status));
    let code = signal.map_or_else(|| libc::WEXITSTATUS(status), |signal| 128 + signal);
    ExitStatus {
        code,
        signal,
        oom_killed,
        lease_expired: false,
        terminated: false,
        finished_at: clock::now(),
    }
}
