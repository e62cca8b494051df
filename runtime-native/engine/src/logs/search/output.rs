//! Sends the records of a search, as proto/creel/engine/v1/logs.proto describes them.

use std::io::{self, BufWriter, Write};
use std::os::unix::net::UnixStream;

use rustix::event::{PollFd, PollFlags, Timespec};

use crate::clock::{now_nanos, rfc3339_nano};
use crate::logs::origin::Origin;
use crate::proto::LogRecord;

/// The socket of a search.
pub struct Output {
    stream: BufWriter<UnixStream>,
    /// The id of the task whose line was sent last.
    task: String,
}

impl Output {
    pub fn new(stream: UnixStream) -> Self {
        Self {
            stream: BufWriter::with_capacity(64 << 10, stream),
            task: String::new(),
        }
    }

    /// Sends a record that is about this time.
    pub fn record(&mut self, kind: LogRecord, time: i64, text: &[u8]) -> io::Result<()> {
        let time = rfc3339_nano(time);
        let length = ((time.len() + 1 + text.len()) as u32).to_be_bytes();
        for part in [&[kind as u8, 0, 0, 0], &length[..], time.as_bytes(), b" ", text] {
            self.stream.write_all(part)?;
        }
        Ok(())
    }

    /// Sends a record that is about no certain time.
    pub fn note(&mut self, kind: LogRecord, text: impl ToString) -> io::Result<()> {
        self.record(kind, now_nanos(), text.to_string().as_bytes())
    }

    /// Says that lines of a task are missing.
    pub fn problem(&mut self, origin: &Origin, cause: impl std::fmt::Display) -> io::Result<()> {
        let text = format!("the log of {} cannot be read: {cause}", origin.task_name);
        self.note(LogRecord::Problem, text)
    }

    /// Sends a line of a task.
    pub fn line(&mut self, origin: &Origin, stderr: bool, time: i64, text: &[u8]) -> io::Result<()> {
        if self.task != origin.task_id {
            self.task.clone_from(&origin.task_id);
            let task = format!("{} {} {}", origin.service_id, origin.task_id, origin.task_name);
            self.record(LogRecord::Task, time, task.as_bytes())?;
        }
        let kind = if stderr {
            LogRecord::Stderr
        } else {
            LogRecord::Stdout
        };
        self.record(kind, time, text)
    }

    /// Sends what waits. Fails if the client has gone, also if nothing waits: a search that finds nothing has to end too.
    pub fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()?;
        let mut poll = [PollFd::new(self.stream.get_ref(), PollFlags::empty())];
        match rustix::event::poll(&mut poll, Some(&Timespec::default())) {
            Ok(1..) => Err(io::ErrorKind::BrokenPipe.into()),
            _ => Ok(()),
        }
    }
}
