//! Buffers the log messages of raft-rs, which the node emits as events.

use std::fmt::{Arguments, Write};
use std::sync::{Arc, Mutex, PoisonError};

use slog::{Drain, KV, Key, Level, Never, OwnedKVList, Record, Serializer};

use crate::event::Event;

#[derive(Clone, Default)]
pub struct LibraryLog(Arc<Mutex<Vec<Event>>>);

impl LibraryLog {
    /// The lines since the last call.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct Line(String);

impl Serializer for Line {
    fn emit_arguments(&mut self, key: Key, value: &Arguments) -> slog::Result {
        Ok(write!(self.0, " {key}={value}")?)
    }
}

impl Drain for LibraryLog {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record, _: &OwnedKVList) -> Result<(), Never> {
        // Lower levels print whole entries.
        if record.level().is_at_least(Level::Info) {
            let mut line = Line(record.msg().to_string());
            // Writing to a string does not fail.
            let _ = record.kv().serialize(record, &mut line);
            let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            lines.push(Event::Log {
                text: line.0,
                is_warning: record.level().is_at_least(Level::Warning),
            });
        }
        Ok(())
    }
}
