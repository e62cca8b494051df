//! Keeps the logs of tasks after their containers are removed.
//!
//! The removal only renames the container's directory to `ID.waiting` here, which is atomic and needs no room. A thread
//! (`keeper.rs`) writes the log to `ID.tmp`, renames that to `ID.log`, and then removes the directory. So at every moment the
//! log is whole in one place, and the next engine goes on where a killed one was.

pub mod file;
mod keeper;
mod list;

use std::collections::VecDeque;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use creel_failure::OrWarn;

use super::origin::Origin;
use super::{Source, driver, options};
use crate::definition::Definition;

pub use list::Limits;
use list::List;

/// Reads the definition in the directory of a removed container.
pub type ReadDefinition = fn(&Path) -> Option<Definition>;

/// Where the lines of a log are.
#[derive(Clone, Debug)]
pub enum Place {
    /// In the files that the shim writes, or wrote.
    Plain(Source),
    /// In a file of `file.rs`.
    Packed(PathBuf),
}

impl Place {
    /// The path that readers open.
    pub fn path(&self) -> &Path {
        match self {
            Self::Plain(source) => &source.path,
            Self::Packed(path) => path,
        }
    }
}

/// The log of a task, with a container or without.
#[derive(Clone, Debug)]
pub struct TaskLog {
    /// See [`Definition::log_id`].
    pub id: String,
    pub origin: Origin,
    pub place: Place,
    /// No line is earlier.
    pub first: i64,
    /// No line is later.
    pub last: i64,
}

impl TaskLog {
    /// The log of a container that is in these files.
    pub fn plain(definition: &Definition, origin: Origin, source: Source) -> Self {
        Self {
            id: definition.log_id().to_owned(),
            origin,
            place: Place::Plain(source),
            first: definition.created_nanos,
            last: i64::MAX,
        }
    }
}

#[derive(Default)]
struct State {
    /// Whether the logs of earlier engines are known.
    is_loaded: bool,
    waiting: VecDeque<TaskLog>,
    packed: List,
}

/// The logs of this node's removed tasks.
pub struct KeptLogs {
    dir: PathBuf,
    limits: Limits,
    state: Mutex<State>,
    changed: Condvar,
    /// Held while files are written or deleted.
    working: Mutex<()>,
}

impl KeptLogs {
    /// Starts the thread that keeps logs in `dir`. A node that cannot keep logs still runs containers.
    pub fn open(dir: PathBuf, limits: Limits, read_definition: ReadDefinition) -> Arc<Self> {
        let logs = Self::new(dir, limits);
        let own = logs.clone();
        let thread = std::thread::Builder::new().name("kept-logs".into());
        let started = thread.spawn(move || own.keep(read_definition));
        logs.state().is_loaded |= started.is_err();
        started.or_warn("keep the logs of tasks");
        logs
    }

    fn new(dir: PathBuf, limits: Limits) -> Arc<Self> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        made.or_warn(format_args!("create {}", dir.display()));
        Arc::new(Self {
            dir,
            limits,
            state: Mutex::default(),
            changed: Condvar::new(),
            working: Mutex::default(),
        })
    }

    /// Whether the limits allow keeping any log.
    pub fn is_enabled(&self) -> bool {
        self.limits.bytes > 0 && !self.limits.age.is_zero()
    }

    /// Takes the directory of a container that is being removed, if its log is to be kept. If not, the directory stays.
    pub fn take_over(&self, dir: &Path, definition: &Definition) -> bool {
        if !self.is_enabled() {
            return false;
        }
        let Some(log) = self.waiting_log(definition) else {
            return false;
        };
        // its output was for the attached client alone, and may be a shell's session or a database's dump
        if log.origin.one_off && definition.spec.open_stdin {
            return false;
        }
        let mut state = self.state();
        match fs::rename(dir, self.path(&log.id, "waiting")) {
            Ok(()) => {
                state.waiting.push_back(log);
                self.changed.notify_all();
                true
            }
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                drop(state);
                let place = Place::Plain(options::files(definition));
                self.pack(&TaskLog { place, ..log });
                self.changed.notify_all();
                false
            }
            Err(error) => {
                tracing::warn!(task = log.origin.task_name, %error, "cannot keep the log of a task");
                false
            }
        }
    }

    /// The log as it is after its directory has been taken over; none if it is not a task's, or cannot be read.
    fn waiting_log(&self, definition: &Definition) -> Option<TaskLog> {
        let origin = Origin::of(definition)?;
        let name = driver::file_name(driver::of(definition.spec.log.as_ref()), &definition.id);
        let source = Source {
            path: self.path(definition.log_id(), "waiting").join(name),
            ..options::source(definition).ok()?
        };
        Some(TaskLog::plain(definition, origin, source))
    }

    /// The logs that `is_wanted` selects by their id and origin. One that has just been compressed may come twice.
    pub fn select(&self, is_wanted: impl Fn(&str, &Origin) -> bool) -> Vec<TaskLog> {
        let state = self.changed.wait_while(self.state(), |state| !state.is_loaded);
        let state = state.expect("no panic while locked");
        let packed = state.packed.all();
        let packed = packed.filter(|log| is_wanted(&log.id, &log.head.origin));
        let packed = packed.map(|log| TaskLog {
            id: log.id.clone(),
            origin: log.head.origin.clone(),
            place: Place::Packed(self.path(&log.id, "log")),
            first: log.head.first,
            last: log.head.last,
        });
        let waiting = state.waiting.iter().filter(|log| is_wanted(&log.id, &log.origin));
        packed.chain(waiting.cloned()).collect()
    }

    /// Where the log of a container is; none if it is not here.
    pub fn place(&self, id: &str) -> Option<Place> {
        let state = self.state();
        if state.packed.has(id) {
            return Some(Place::Packed(self.path(id, "log")));
        }
        let waiting = state.waiting.iter().find(|log| log.id == id);
        waiting.map(|log| log.place.clone())
    }

    fn path(&self, id: &str, extension: &str) -> PathBuf {
        self.dir.join(format!("{id}.{extension}"))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while locked")
    }
}

#[cfg(test)]
pub(super) mod tests;
