use std::fs;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use creel_runtime::oci::{LinuxResources, Process};
use tokio::net::UnixStream;

use super::ShimError;
use super::call::call;
use crate::exit::read_exit;
use crate::lock;
use crate::protocol::{
    AttachRequest, ExecRequest, ExitStatus, Failure, FailureKind, Lease, PROTOCOL, Reply, Request, State,
};

const LIMIT: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// The shim of a container. Each request uses its own connection, so any number of them can be in progress.
#[derive(Clone, Debug)]
pub struct Shim {
    state_dir: PathBuf,
    /// The shim's protocol version.
    protocol: u32,
}

/// A process to run in a container.
#[derive(Clone, Debug)]
pub struct ExecSpec {
    /// The id of the exec: letters, digits, `-`, `_` and `.`.
    pub id: String,
    /// The process.
    pub process: Process,
    /// The streams to attach to; none: no client.
    pub attach: Option<AttachRequest>,
}

impl Shim {
    /// Finds the shim of a container after a restart of the engine, and returns the container's state. Waits for a shim
    /// that is being created. The error `Gone` has the container's exit.
    pub async fn connect(state_dir: &Path) -> Result<(Self, State), ShimError> {
        let mut shim = Self::at(state_dir);
        let end = tokio::time::Instant::now() + LIMIT;
        loop {
            // In this order, since a shim records the exit before it releases the lock.
            let held = lock::is_held(state_dir);
            let busy = match shim.state().await {
                Ok(state) => {
                    shim.protocol = state.protocol;
                    return Ok((shim, state));
                }
                Err(ShimError::Failed(failure)) if failure.kind == FailureKind::Conflict => {
                    ShimError::Failed(failure)
                }
                Err(ShimError::Gone(None)) if held => ShimError::TimedOut(LIMIT.as_secs()),
                Err(error) => return Err(error),
            };
            if tokio::time::Instant::now() > end {
                return Err(busy);
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// The shim of a container that this engine has created.
    pub(super) fn at(state_dir: &Path) -> Self {
        Self {
            state_dir: state_dir.to_owned(),
            protocol: PROTOCOL,
        }
    }

    /// Executes the command of the created container.
    pub async fn start(&self) -> Result<(), ShimError> {
        self.done(Request::Start).await
    }

    /// The same, but deletes the container if its command cannot be executed.
    pub async fn start_or_delete(&self) -> Result<(), ShimError> {
        let started = self.start().await;
        if started.is_err() {
            // The first error is the one to report, and `cleanup` removes what stays.
            let _ = self.delete().await;
        }
        started
    }

    /// Sends a signal to the container's first process.
    pub async fn kill(&self, signal: i32) -> Result<(), ShimError> {
        self.done(Request::Kill {
            signal,
            all: false,
            exec: None,
        })
        .await
    }

    /// Sends a signal to an exec'd process.
    pub async fn kill_exec(&self, id: &str, signal: i32) -> Result<(), ShimError> {
        self.done(Request::Kill {
            signal,
            all: false,
            exec: Some(id.to_owned()),
        })
        .await
    }

    /// Sets until when the container may run.
    pub async fn set_lease(&self, lease: Option<Lease>) -> Result<(), ShimError> {
        self.done(Request::SetLease { lease }).await
    }

    /// Freezes all processes.
    pub async fn pause(&self) -> Result<(), ShimError> {
        self.done(Request::Pause).await
    }

    /// Resumes frozen processes.
    pub async fn resume(&self) -> Result<(), ShimError> {
        self.done(Request::Resume).await
    }

    /// Sets the size of the container's terminal.
    pub async fn resize(&self, width: u16, height: u16) -> Result<(), ShimError> {
        self.done(Request::Resize {
            width,
            height,
            exec: None,
        })
        .await
    }

    /// Sets the size of an exec's terminal.
    pub async fn resize_exec(&self, id: &str, width: u16, height: u16) -> Result<(), ShimError> {
        self.done(Request::Resize {
            width,
            height,
            exec: Some(id.to_owned()),
        })
        .await
    }

    /// Changes the container's limits.
    pub async fn update(&self, resources: LinuxResources) -> Result<(), ShimError> {
        self.done(Request::Update {
            resources: Box::new(resources),
        })
        .await
    }

    /// The container's state.
    pub async fn state(&self) -> Result<State, ShimError> {
        match self.ask(&Request::State, None, Some(LIMIT)).await? {
            Reply::State(state) => Ok(state),
            other => Err(unexpected(&other)),
        }
    }

    /// Waits until the container exits.
    pub async fn wait(&self) -> Result<ExitStatus, ShimError> {
        self.wait_and_hold().await.map(|(exit, _)| exit)
    }

    /// The same, for a caller that calls `cleanup` afterwards: until it drops the result, the shim leaves the cleanup to it.
    pub async fn wait_and_hold(&self) -> Result<(ExitStatus, Option<OwnedFd>), ShimError> {
        match self.wait_for(None).await {
            Ok((exit, held)) => Ok((exit, Some(held))),
            Err(ShimError::Gone(Some(exit))) => Ok((exit, None)),
            Err(error) => Err(error),
        }
    }

    /// Waits until an exec exits.
    pub async fn wait_exec(&self, id: &str) -> Result<ExitStatus, ShimError> {
        self.wait_for(Some(id.to_owned())).await.map(|(exit, _)| exit)
    }

    /// The container's exit, if it has exited.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        read_exit(&self.state_dir)
    }

    /// Returns a new socket attached to the container's streams. With a terminal it carries the terminal's data;
    /// otherwise output comes in Docker's frames with a header of eight bytes. Shutting down the writing half ends the
    /// input.
    pub async fn attach(&self, request: AttachRequest) -> Result<UnixStream, ShimError> {
        let (ours, theirs) = UnixStream::pair().map_err(ShimError::io("make a socket"))?;
        let reply = self
            .ask(&Request::Attach(request), Some(theirs.as_raw_fd()), Some(LIMIT))
            .await?;
        done(&reply).map(|()| ours)
    }

    /// Runs another process in the container. Returns its process id and, if it attaches a client, the socket.
    pub async fn exec(&self, spec: ExecSpec) -> Result<(i32, Option<UnixStream>), ShimError> {
        let valid = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if spec.id.is_empty() || spec.id.len() > 64 || spec.id.starts_with('.') || !spec.id.chars().all(valid)
        {
            return Err(ShimError::Failed(Failure::new(
                FailureKind::Invalid,
                format!("invalid exec id {:?}", spec.id),
            )));
        }
        let directory = self.state_dir.join("exec");
        let process_file = directory.join(format!("{}.json", spec.id));
        let json =
            serde_json::to_vec(&spec.process).map_err(|err| ShimError::io("encode process")(err.into()))?;
        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(&process_file, json))
            .map_err(ShimError::io(format!("write {}", process_file.display())))?;
        let terminal = spec.process.terminal().unwrap_or(false);
        let request = ExecRequest {
            id: spec.id,
            process_file: process_file.clone(),
            terminal,
            attach: spec.attach,
        };
        let sockets = match request.attach {
            Some(_) => Some(UnixStream::pair().map_err(ShimError::io("make a socket"))?),
            None => None,
        };
        let with = sockets.as_ref().map(|(_, theirs)| theirs.as_raw_fd());
        let result = self.ask(&Request::Exec(request), with, Some(LIMIT)).await;
        if result.is_err() {
            creel_failure::remove_leftover(&process_file);
        }
        match result? {
            Reply::Process { pid, .. } => Ok((pid, sockets.map(|(ours, _)| ours))),
            other => Err(unexpected(&other)),
        }
    }

    /// Kills the container if it runs, and has the shim remove its cgroup and end. It is no error if the shim is gone.
    /// The exit record stays in the state directory.
    pub async fn delete(&self) -> Result<(), ShimError> {
        match self.done(Request::Delete).await {
            Err(ShimError::Gone(Some(_))) => Ok(()),
            other => other,
        }
    }

    async fn done(&self, request: Request) -> Result<(), ShimError> {
        done(&self.ask(&request, None, Some(LIMIT)).await?)
    }

    async fn ask(
        &self,
        request: &Request,
        with: Option<RawFd>,
        limit: Option<Duration>,
    ) -> Result<Reply, ShimError> {
        self.talk(request, with, limit).await.map(|(reply, _)| reply)
    }

    async fn talk(
        &self,
        request: &Request,
        with: Option<RawFd>,
        limit: Option<Duration>,
    ) -> Result<(Reply, OwnedFd), ShimError> {
        if self.protocol != PROTOCOL && !request.works_with_any_version() {
            return Err(ShimError::Protocol(self.protocol));
        }
        call(&self.state_dir, request, with, limit).await
    }

    async fn wait_for(&self, exec: Option<String>) -> Result<(ExitStatus, OwnedFd), ShimError> {
        match self.talk(&Request::Wait { exec }, None, None).await? {
            (Reply::Exited(exit), connection) => Ok((exit, connection)),
            (other, _) => Err(unexpected(&other)),
        }
    }
}

fn done(reply: &Reply) -> Result<(), ShimError> {
    match reply {
        Reply::Done => Ok(()),
        other => Err(unexpected(other)),
    }
}

fn unexpected(reply: &Reply) -> ShimError {
    ShimError::Failed(Failure::new(
        FailureKind::Internal,
        format!("unexpected answer from the shim: {reply:?}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::socket;

    /// Answers one request as the shim of another version would.
    fn answer_once(state_dir: &Path, reply: &'static str) -> std::thread::JoinHandle<Vec<u8>> {
        let listener = socket::listen(state_dir, crate::protocol::SOCKET_NAME, libc::SOCK_SEQPACKET).unwrap();
        std::thread::spawn(move || {
            let connection = loop {
                match socket::accept(&listener).unwrap() {
                    Some(connection) => break connection,
                    None => std::thread::sleep(Duration::from_millis(1)),
                }
            };
            let mut buffer = vec![0; 1024];
            let size = loop {
                match socket::receive(connection.as_raw_fd(), &mut buffer) {
                    Ok((size, _)) => break size,
                    Err(_) => std::thread::sleep(Duration::from_millis(1)),
                }
            };
            socket::send(connection.as_raw_fd(), reply.as_bytes(), &[]).unwrap();
            buffer[..size].to_vec()
        })
    }

    #[tokio::test]
    async fn shim_with_another_protocol_version_can_only_be_killed() {
        let dir = tempfile::tempdir().unwrap();
        let state = r#"{"reply":"state","id":"c","pid":7,"status":"running","execs":0}"#;
        let notified = answer_once(dir.path(), state);
        let (former, _) = Shim::connect(dir.path()).await.unwrap();
        notified.join().unwrap();
        assert_eq!(former.protocol, 1, "without a version it is the first");

        std::fs::remove_file(dir.path().join(crate::protocol::SOCKET_NAME)).unwrap();
        let state =
            r#"{"reply":"state","protocol":99,"more":[],"id":"c","pid":7,"status":"running","execs":0}"#;
        let notified = answer_once(dir.path(), state);
        let (later, _) = Shim::connect(dir.path()).await.unwrap();
        notified.join().unwrap();
        let refused = later.pause().await.unwrap_err();
        assert!(matches!(refused, ShimError::Protocol(99)), "{refused}");
        let refused = later.attach(AttachRequest::default()).await.unwrap_err();
        assert!(
            refused
                .to_string()
                .contains("started by another version of Creel"),
            "{refused}"
        );

        std::fs::remove_file(dir.path().join(crate::protocol::SOCKET_NAME)).unwrap();
        let notified = answer_once(dir.path(), r#"{"reply":"done"}"#);
        later.kill(9).await.unwrap();
        let asked = String::from_utf8(notified.join().unwrap()).unwrap();
        assert_eq!(asked, r#"{"op":"kill","signal":9,"all":false,"exec":null}"#);
    }
}
