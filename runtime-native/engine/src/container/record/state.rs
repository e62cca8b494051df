//! A container's state, saved in `state.json`.

use creel_runtime::user_namespace::IdMap;
use serde::{Deserialize, Serialize};

use crate::proto::{BoundPort, Endpoint, NetworkAttachment};

/// The exit code of a process that ended with the machine.
pub const UNKNOWN_EXIT_CODE: i32 = 255;

/// The status of a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    #[default]
    Created,
    Running,
    Paused,
    Restarting,
    Removing,
    Exited,
    Dead,
}

impl Status {
    /// Docker's name of the status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Restarting => "restarting",
            Self::Removing => "removing",
            Self::Exited => "exited",
            Self::Dead => "dead",
        }
    }

    /// Whether it has a process.
    pub fn has_process(self) -> bool {
        matches!(self, Self::Running | Self::Paused)
    }
}

/// A link to another container on the default bridge.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Link {
    /// What the linking container calls the other one.
    pub alias: String,
    pub container_id: String,
    /// The other one's name when the link was made.
    pub name: String,
}

/// A start that is under way. It is saved before the command can run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PendingStart {
    pub nanos: i64,
    pub boot_id: String,
}

/// A stop that is under way. It is saved before its signal is sent.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PendingStop {
    pub signal: i32,
    pub signalled: bool,
    /// When SIGKILL is due, in milliseconds of `CLOCK_BOOTTIME`.
    pub kill_at: u64,
}

/// The variable state of a container.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    /// Number of writes. The newest version on disk has the highest.
    pub version: u64,
    pub status: Status,
    pub pid: i32,
    pub exit_code: i32,
    pub error: String,
    pub oom_killed: bool,
    /// When the engine last noticed that.
    pub oom_killed_nanos: Option<i64>,
    /// Whether the last run ended because the machine shut down or lost power; none if that is not known.
    pub interrupted: Option<bool>,
    pub started_nanos: i64,
    pub finished_nanos: i64,
    pub restart_count: i32,
    /// A person stopped it, so its restart policy does not start it again.
    pub manually_stopped: bool,
    /// Paused only temporarily, for a commit or a backup.
    pub paused_to_commit: bool,
    /// Whether the removal in progress also removes its anonymous volumes.
    pub remove_volumes: bool,
    /// The networks it is attached to, or will be at its next start.
    pub networks: Vec<NetworkAttachment>,
    pub links: Vec<Link>,
    pub endpoints: Vec<Endpoint>,
    /// The endpoint on the gateway bridge that gives overlay-only containers their way out.
    pub gateway_endpoint: Option<Endpoint>,
    pub ports: Vec<BoundPort>,
    /// The id map of its user namespace; none for the host's.
    pub ids: Option<IdMap>,
    /// The sandbox (network namespace) it runs in.
    pub sandbox: String,
    /// Id of this run. The shim of the run before may still be cleaning up.
    pub run: String,
    pub start: Option<PendingStart>,
    pub stop: Option<PendingStop>,
}

impl State {
    /// Ends the pending start: the command runs.
    pub fn set_running(&mut self, pid: i32, started_nanos: i64) {
        self.status = Status::Running;
        self.start = None;
        self.pid = pid;
        self.exit_code = 0;
        self.error.clear();
        self.oom_killed = false;
        self.oom_killed_nanos = None;
        self.interrupted = None;
        self.started_nanos = started_nanos;
        self.finished_nanos = 0;
        self.manually_stopped = false;
    }

    /// The state of a container whose state file is unreadable: it counts as exited, and its restart policy applies.
    pub fn unknown(error: String, created_nanos: i64) -> Self {
        Self {
            status: Status::Exited,
            exit_code: UNKNOWN_EXIT_CODE,
            error,
            interrupted: Some(true),
            started_nanos: created_nanos,
            finished_nanos: created_nanos,
            ..Self::default()
        }
    }
}
