//! Keeps the files of a log open when its container is removed, until those who read it have reached its end.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use super::open_file::{LogFile, newest_first};
use crate::error::{EngineError, ErrorCode, Result};

/// The files of a log, newest first.
pub(super) type Files<'a> = &'a mut dyn Iterator<Item = io::Result<LogFile>>;

/// The files that a log had at its removal; unset before.
#[derive(Default)]
pub struct HeldFiles(OnceLock<io::Result<Vec<LogFile>>>);

/// Those who read a container's log.
#[derive(Default)]
pub struct LogReaders(Mutex<State>);

#[derive(Default)]
struct State {
    held: Weak<HeldFiles>,
    is_removed: bool,
}

impl HeldFiles {
    /// Runs `find` on the files of the log, whether they still have their names or not.
    pub(super) fn search<T>(&self, log: &Path, find: impl Fn(Files<'_>) -> io::Result<T>) -> io::Result<T> {
        let by_name = find(&mut newest_first(log));
        // Checked afterwards, since a removal may have hidden files from that search.
        match self.0.get() {
            None => by_name,
            Some(Ok(files)) => find(&mut files.iter().map(LogFile::reopen)),
            Some(Err(error)) => Err(io::Error::other(error.to_string())),
        }
    }
}

impl LogReaders {
    /// Adds a reader, for as long as it keeps the result. Fails if the files are gone.
    pub fn join(&self) -> Result<Arc<HeldFiles>> {
        let mut state = self.0.lock().expect("no panic while locked");
        if let Some(held) = state.held.upgrade() {
            return Ok(held);
        }
        if state.is_removed {
            let text = "No such container: its log has been removed";
            return Err(EngineError::new(ErrorCode::NoSuchContainer, text));
        }
        let held = Arc::default();
        state.held = Arc::downgrade(&held);
        Ok(held)
    }

    /// Opens the files of the log, if it has readers. Nothing may write to it any more. Blocks.
    pub fn before_removal(&self, log: &Path) {
        let mut state = self.0.lock().expect("no panic while locked");
        state.is_removed = true;
        let held = state.held.upgrade();
        drop(state);
        if let Some(held) = held {
            held.0.get_or_init(|| newest_first(log).collect());
        }
    }
}
