//! The thread that compresses the logs of removed tasks, and deletes those beyond the limits.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use creel_failure::{OrWarn, remove_leftover};

use super::file::{Writer, copy_end, read_head};
use super::list::{Excess, Packed};
use super::{KeptLogs, Place, ReadDefinition, TaskLog};
use crate::logs::lines::{Line, Lines};

/// How often the age of logs is checked while none is added.
const INTERVAL: Duration = Duration::from_secs(600);
/// Files take room in pieces of this size.
const DISK_BLOCK: u64 = 4096;

impl KeptLogs {
    pub(super) fn keep(&self, read_definition: ReadDefinition) {
        self.load(read_definition);
        loop {
            self.work();
            let state = self.state();
            if state.waiting.is_empty() {
                drop(self.changed.wait_timeout(state, INTERVAL));
            }
        }
    }

    /// Finds what earlier engines have left.
    pub(super) fn load(&self, read_definition: ReadDefinition) {
        let listed = fs::read_dir(&self.dir).map(|entries| {
            for path in entries.flatten().map(|entry| entry.path()) {
                self.load_one(&path, read_definition);
            }
        });
        listed.or_warn(format_args!("read {}", self.dir.display()));
        self.state().is_loaded = true;
        self.changed.notify_all();
    }

    fn load_one(&self, path: &Path, read_definition: ReadDefinition) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        match name.split_once('.') {
            Some((id, "log")) => self
                .add_to_list(id)
                .or_warn(format_args!("read {}", path.display())),
            Some((_, "tmp")) => remove_leftover(path),
            Some((id, "waiting")) => {
                // With a compressed log, the directory may be half removed.
                let is_packed = self.path(id, "log").exists();
                match read_definition(path).and_then(|definition| self.waiting_log(&definition)) {
                    Some(log) if !is_packed => {
                        let mut state = self.state();
                        if state.waiting.iter().all(|other| other.id != log.id) {
                            state.waiting.push_back(log);
                        }
                    }
                    _ => remove_dir(path),
                }
            }
            _ => {}
        }
    }

    /// Adds the file of a log to the list.
    fn add_to_list(&self, id: &str) -> io::Result<()> {
        let file = File::open(self.path(id, "log"))?;
        let metadata = file.metadata()?;
        let head = read_head(&file).inspect_err(|error| {
            tracing::warn!(container = id, %error, "a kept log cannot be read");
        });
        let log = Packed {
            id: id.to_owned(),
            // No search selects such a log, but it counts, and expires.
            head: head.unwrap_or_default().0,
            bytes: metadata.len().next_multiple_of(DISK_BLOCK),
            kept_at: metadata.modified()?,
        };
        self.state().packed.insert(log);
        Ok(())
    }

    /// Compresses the logs that wait, and enforces the limits.
    pub(super) fn work(&self) {
        loop {
            let _working = self.working.lock().expect("no panic while locked");
            self.trim();
            let Some(log) = self.state().waiting.front().cloned() else {
                return;
            };
            self.pack(&log);
            self.state().waiting.pop_front();
            remove_dir(&self.path(&log.id, "waiting"));
        }
    }

    /// Deletes the logs of a stack.
    pub fn forget(&self, stack: &str) {
        let _working = self.working.lock().expect("no panic while locked");
        for log in self.select(|_, origin| origin.stack == stack) {
            match log.place {
                Place::Packed(_) => self.delete(&log.id),
                Place::Plain(_) => {
                    self.state().waiting.retain(|other| other.id != log.id);
                    remove_dir(&self.path(&log.id, "waiting"));
                }
            }
        }
    }

    /// Compresses a log. On a full disk, older ones make room for it. If that does not help, it is given up: whoever removes
    /// a task there needs the room.
    pub(super) fn pack(&self, log: &TaskLog) {
        let Place::Plain(source) = &log.place else { return };
        let write = |file: File| {
            let (mut lines, mut writer) = (Lines::at_tail(source, -1)?, Writer::new(file, &log.origin)?);
            let (mut written, mut has_more) = (Ok(()), true);
            while has_more && written.is_ok() {
                let mut add = |line: Line| {
                    if written.is_ok() {
                        written = writer.add(line);
                    }
                };
                has_more = lines.read(&mut add)?;
                if !has_more {
                    lines.flush(&mut add);
                }
            }
            written.and_then(|()| writer.finish())
        };
        let mut wanted = DISK_BLOCK;
        while let Err(error) = self.replace(&log.id, write) {
            let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
            if !is_full || !self.evict(wanted) {
                return tracing::warn!(task = log.origin.task_name, %error, "cannot keep the log of a task");
            }
            wanted = wanted.saturating_mul(4);
        }
    }

    /// Gives a log the file that `write` fills, unless that says that it has no line. Returns what it said.
    fn replace(&self, id: &str, write: impl Fn(File) -> io::Result<bool>) -> io::Result<bool> {
        let temporary = self.path(id, "tmp");
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let replaced = options.open(&temporary).and_then(write).and_then(|has_lines| {
            if has_lines {
                fs::rename(&temporary, self.path(id, "log"))?;
                self.add_to_list(id)?;
            }
            Ok(has_lines)
        });
        remove_leftover(&temporary);
        replaced
    }

    /// Deletes logs of about so many bytes; false if there is none.
    fn evict(&self, bytes: u64) -> bool {
        let mut freed = 0;
        while freed < bytes {
            let Some(log) = self.state().packed.next_to_evict() else {
                break;
            };
            self.delete(&log.id);
            freed += log.bytes.max(1);
        }
        freed > 0
    }

    fn trim(&self) {
        loop {
            let Some((log, excess)) = self.state().packed.excess(self.limits, SystemTime::now()) else {
                return;
            };
            // A log that cannot be shortened, for example on a full disk, goes whole.
            if excess != Excess::Bytes || !self.halve(&log).unwrap_or(false) {
                self.delete(&log.id);
            }
        }
    }

    /// Deletes the older half of a log; false if it is too short for that.
    fn halve(&self, log: &Packed) -> io::Result<bool> {
        let from = File::open(self.path(&log.id, "log"))?;
        let half = from.metadata()?.len() / 2;
        if half < DISK_BLOCK {
            return Ok(false);
        }
        self.replace(&log.id, |mut to| {
            let has_lines = copy_end(&from, &mut to, half)?;
            to.set_modified(log.kept_at)?;
            Ok(has_lines)
        })
    }

    fn delete(&self, id: &str) {
        self.state().packed.remove(id);
        remove_leftover(self.path(id, "log"));
    }
}

fn remove_dir(path: &Path) {
    creel_runtime::remove_state_dir(path).or_warn(format_args!("remove {}", path.display()));
}
