//! The messages between the engine and a shim: one JSON message per packet, one reply to each request.

use std::collections::BTreeMap;
use std::path::PathBuf;

use creel_runtime::oci::LinuxResources;
use creel_runtime::{Bundle, ContainerState, OciRuntime, RuntimeError};
use serde::{Deserialize, Serialize};

/// Name of the control socket in the container's state directory.
pub const SOCKET_NAME: &str = "shim.sock";
/// Name of the file that records the container's exit.
pub const EXIT_NAME: &str = "exit.json";
/// Version of the messages. Within a version messages only gain optional fields, and requests that older shims may reject as
/// invalid. Any other change needs the next number. The requests of [`Request::works_with_any_version`] never change.
pub const PROTOCOL: u32 = 1;
/// Longest message, in bytes.
pub const MAX_MESSAGE: usize = 128 << 10;

/// A container to create. The root file system is mounted, and `bundle_dir` contains `config.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateRequest {
    /// The engine's protocol version.
    #[serde(default = "first_protocol")]
    pub protocol: u32,
    /// The container's files.
    pub bundle: Bundle,
    /// Whether its first process has a terminal. The spec says the same.
    pub terminal: bool,
    /// Whether standard input stays open for clients; otherwise it is /dev/null.
    pub open_stdin: bool,
    /// Whether standard input is closed when the first client that was attached to it disconnects.
    pub stdin_once: bool,
    /// The log of the container's output.
    pub log: LogConfig,
    /// Whether the command is executed right after the creation, without a start request.
    #[serde(default)]
    pub start: bool,
    /// The program of another OCI runtime; none for Creel's own.
    #[serde(default)]
    pub runtime: Option<PathBuf>,
    /// Until when it may run.
    #[serde(default)]
    pub lease: Option<Lease>,
    /// How it is stopped when its shim gets SIGTERM.
    #[serde(default)]
    pub stop: Stop,
}

/// How a container is stopped.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Stop {
    /// The signal's number.
    pub signal: i32,
    /// The time until SIGKILL; none: no limit.
    pub grace_seconds: Option<u64>,
}

impl Default for Stop {
    fn default() -> Self {
        Self {
            signal: libc::SIGTERM,
            grace_seconds: Some(10),
        }
    }
}

/// Until when a container may run, in the times of [`Lease::now`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// When it gets its stop signal.
    pub stop_at: u64,
    /// When it is killed.
    pub kill_at: u64,
    /// The signal's number.
    pub stop_signal: i32,
}

impl Lease {
    /// Milliseconds since the boot. Nobody can set this clock, and it counts while the machine is suspended.
    pub fn now() -> u64 {
        let mut time = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        // SAFETY: the struct is ours, and every kernel has this clock.
        unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &mut time) };
        time.tv_sec.unsigned_abs() * 1_000 + time.tv_nsec.unsigned_abs() / 1_000_000
    }
}

impl CreateRequest {
    /// Parses the request of an engine, which may have another protocol version.
    pub(crate) fn read(message: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct ProtocolOnly {
            #[serde(default = "first_protocol")]
            protocol: u32,
        }
        match serde_json::from_slice(message) {
            Ok(ProtocolOnly { protocol }) if protocol != PROTOCOL => Err(format!(
                "creel-shim and the running creel-engine have different versions (protocol {PROTOCOL}, the engine's is \
                 {protocol}): restart creel-engine"
            )),
            _ => serde_json::from_slice(message).map_err(|err| err.to_string()),
        }
    }

    /// The runtime that creates the container.
    pub(crate) fn oci_runtime(&self) -> Box<dyn OciRuntime> {
        creel_runtime::runtime_for(self.runtime.as_deref())
    }
}

/// The log of a container's output.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogConfig {
    /// The format of the log.
    pub driver: LogDriver,
    /// The file.
    pub path: PathBuf,
    /// Size in bytes at which a new file is started; 0 for no limit.
    pub max_size: u64,
    /// How many files are kept, including the current one.
    pub max_file: u32,
    /// Whether rotated files are compressed.
    pub compress: bool,
    /// Attributes that are added to each entry, if the driver supports that.
    pub attributes: BTreeMap<String, String>,
    /// How many bytes may wait for the log before further output is lost; none: output waits for the log.
    pub buffer: Option<u64>,
}

/// The format of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogDriver {
    /// Docker's json-file.
    JsonFile,
    /// A compact binary format; see `log::local`.
    Local,
    /// No log.
    None,
}

/// The streams that a client is attached to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AttachRequest {
    /// The client's data goes to standard input.
    pub stdin: bool,
    /// The client receives standard output.
    pub stdout: bool,
    /// The client receives standard error.
    pub stderr: bool,
    /// Keys that detach the client; empty for none.
    pub detach_keys: Vec<u8>,
}

/// Another process in a running container.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExecRequest {
    /// The id of the exec.
    pub id: String,
    /// A file with the OCI process. The shim removes it once the process runs.
    pub process_file: PathBuf,
    /// Whether it has a terminal. The OCI process says the same.
    pub terminal: bool,
    /// The streams for the client socket sent with this request; none: no client.
    pub attach: Option<AttachRequest>,
}

/// A request of the engine to a shim.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub enum Request {
    /// Executes the command of the created container.
    Start,
    /// Sends a signal to the first process, to all processes, or to an exec.
    Kill {
        /// The signal's number.
        signal: i32,
        /// Whether to signal all processes of the container.
        all: bool,
        /// The exec to signal instead.
        exec: Option<String>,
    },
    /// Freezes all processes.
    Pause,
    /// Resumes them.
    Resume,
    /// Sets the size of a terminal.
    Resize {
        /// Columns.
        width: u16,
        /// Rows.
        height: u16,
        /// The exec whose terminal is resized; none for the container's.
        exec: Option<String>,
    },
    /// Attaches the socket that is sent with this request.
    Attach(AttachRequest),
    /// Runs another process. A socket is sent with the request if it attaches a client.
    Exec(ExecRequest),
    /// Is answered when the container, or this exec, has exited.
    Wait {
        /// The exec to wait for; none for the container.
        exec: Option<String>,
    },
    /// Returns the container's state.
    State,
    /// Changes the resource limits.
    Update {
        /// The new limits.
        resources: Box<LinuxResources>,
    },
    /// Replaces the container's lease.
    SetLease {
        /// None: it may run for ever.
        lease: Option<Lease>,
    },
    /// Kills the container if it runs, removes its cgroup, and ends the shim.
    Delete,
}

impl Request {
    /// Whether shims of every protocol version support it: what is needed to watch a container and to end it.
    pub(crate) fn works_with_any_version(&self) -> bool {
        matches!(
            self,
            Self::Kill { .. } | Self::Wait { .. } | Self::State | Self::Delete
        )
    }
}

/// The reply of a shim.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "snake_case")]
pub enum Reply {
    /// Success.
    Done,
    /// A process was created.
    Process {
        /// Its process id on the host.
        pid: i32,
        /// Whether its command was executed.
        #[serde(default)]
        started: bool,
    },
    /// The container's state.
    State(State),
    /// The container or the exec has exited.
    Exited(ExitStatus),
    /// The request failed.
    Failed(Failure),
}

/// The state of a container.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct State {
    /// The shim's protocol version.
    #[serde(default = "first_protocol")]
    pub protocol: u32,
    /// The container's id.
    pub id: String,
    /// The process id of the first process; 0 if it has exited.
    pub pid: i32,
    /// Its state.
    pub status: ContainerState,
    /// How many execs run.
    pub execs: usize,
}

/// The protocol version of messages without one.
fn first_protocol() -> u32 {
    1
}

/// How a process exited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitStatus {
    /// The exit code as Docker reports it: 128 plus the signal for a killed process.
    pub code: i32,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// Whether the kernel killed a process of the container because it was out of memory.
    pub oom_killed: bool,
    /// Whether the shim stopped it because its lease had expired.
    #[serde(default)]
    pub lease_expired: bool,
    /// Whether the shim stopped it because the shim got SIGTERM.
    #[serde(default)]
    pub terminated: bool,
    /// Time of the exit in RFC 3339 with nanoseconds.
    pub finished_at: String,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The kind of failure.
    pub kind: FailureKind,
    /// The message for the user.
    pub message: String,
    /// Docker's exit code for a command that could not be started: 126 or 127.
    pub exit_code: Option<i32>,
}

/// Kinds of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// The request is invalid.
    Invalid,
    /// The state of the container or the exec does not allow it.
    Conflict,
    /// There is no such exec.
    NotFound,
    /// The command cannot be executed.
    Command,
    /// Anything else.
    Internal,
}

impl Failure {
    /// A failure without an exit status.
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            exit_code: None,
        }
    }
}

impl From<RuntimeError> for Failure {
    fn from(error: RuntimeError) -> Self {
        let kind = match &error {
            RuntimeError::Invalid(_) => FailureKind::Invalid,
            RuntimeError::CommandNotFound(_) | RuntimeError::CommandNotExecutable(_) => FailureKind::Command,
            RuntimeError::State(_) => FailureKind::Conflict,
            RuntimeError::Io { .. } | RuntimeError::Failed(_) => FailureKind::Internal,
        };
        Self {
            kind,
            message: error.to_string(),
            exit_code: error.exit_code(),
        }
    }
}
