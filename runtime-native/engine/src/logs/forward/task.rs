//! Follows a container's log and sends what is added. What was sent is recorded, so an engine that is started again
//! continues there.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use creel_failure::Backoff;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};

use super::{Connection, Destination, Message, Partial};
use crate::definition::WatchedState;
use crate::ids;
use crate::logs::Source;
use crate::logs::driver::{Decoded, decode};
use crate::logs::entry::Entry;
use crate::logs::files::{Cursor, Position};
use crate::logs::watch::LogWatch;
use crate::plugin::PluginAccess;
use crate::spawn::spawn;

const MAX_WAIT: Duration = Duration::from_secs(5);
/// How long the rest of a removed container's output may take.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a new start of the container waits for what is being sent.
const RESTART_GRACE: Duration = Duration::from_secs(1);

/// Commands for a forwarder.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    Continue,
    /// Send the rest, but do not wait for a receiver that is away.
    Finish,
    Stop,
}

/// Sends the log of one container in the background. It ends after the container has, once everything is sent.
pub struct Forwarder {
    command: watch::Sender<Command>,
    task: JoinHandle<()>,
}

/// What a forwarder needs.
pub struct Job {
    pub container: String,
    pub source: Source,
    /// The file with the position up to which the log has been sent.
    pub record: PathBuf,
    pub destination: Destination,
    pub plugins: PluginAccess,
    /// An open connection, if there is one.
    pub connection: Option<Connection>,
    pub watched: watch::Receiver<WatchedState>,
}

impl Forwarder {
    pub fn start(job: Job) -> Self {
        let (command, commands) = watch::channel(Command::Continue);
        let container = job.container.clone();
        let work = async move {
            if let Err(error) = Forwarding::new(job, commands).run().await {
                tracing::error!(container, %error, "the container's log cannot be read, so no more of it is sent to its log driver's receiver");
            }
        };
        Self {
            command,
            task: spawn(work),
        }
    }

    /// Sends the rest of the log, if the receiver takes it.
    pub async fn finish(self) {
        self.end(Command::Finish, FINISH_TIMEOUT).await;
    }

    /// Ends before everything is sent. Another forwarder can continue.
    pub async fn stop(self) {
        self.end(Command::Stop, RESTART_GRACE).await;
    }

    async fn end(mut self, command: Command, limit: Duration) {
        self.command.send_replace(command);
        if tokio::time::timeout(limit, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

struct Forwarding {
    job: Job,
    commands: watch::Receiver<Command>,
    cursor: Option<Cursor>,
    /// The beginning of an entry that is not complete yet.
    rest: Vec<u8>,
    /// Of each stream, the line whose parts are being sent.
    partial: [Option<Partial>; 2],
    /// Whether the receiver was reached at the last attempt.
    reached: bool,
}

impl Forwarding {
    fn new(job: Job, commands: watch::Receiver<Command>) -> Self {
        Self {
            job,
            commands,
            cursor: None,
            rest: Vec::new(),
            partial: [None, None],
            reached: true,
        }
    }

    async fn run(mut self) -> io::Result<()> {
        let watch = LogWatch::new(&self.job.source.path);
        let ended = |state: &WatchedState| !state.has_process && !state.restarting;
        loop {
            let over = ended(&self.job.watched.borrow()) || *self.commands.borrow() != Command::Continue;
            if !self.send_all().await? || over {
                return Ok(());
            }
            let mut watched = self.job.watched.clone();
            tokio::select! {
                () = watch.changed() => {}
                _ = watched.wait_for(ended) => {}
                changed = self.commands.changed() => if changed.is_err() { return Ok(()) },
            }
        }
    }

    /// Sends what the log has; false if the forwarder has to end.
    async fn send_all(&mut self) -> io::Result<bool> {
        if self.cursor.is_none() {
            self.cursor = open(&self.job, -1).await?;
        }
        while let Some(messages) = self.read()? {
            if *self.commands.borrow() == Command::Stop || !self.send(&messages).await? {
                return Ok(false);
            }
            if let Some(cursor) = &self.cursor {
                // If it cannot be saved, an engine that is started again sends some lines twice.
                let _ = save(&self.job.record, &cursor.position(self.rest.len()));
            }
        }
        Ok(true)
    }

    /// The next messages; none at the end of the log.
    fn read(&mut self) -> io::Result<Option<Vec<Message>>> {
        let Some(cursor) = &mut self.cursor else {
            return Ok(None);
        };
        let mut chunk = vec![0; self.job.destination.batch];
        let n = cursor.read(&mut chunk)?;
        if n == 0 {
            return Ok(None);
        }
        let mut messages = Vec::new();
        if cursor.take_gap() {
            self.rest.clear();
            messages.push(message(&Entry::gap(), &mut [None, None]));
        }
        self.rest.extend_from_slice(&chunk[..n]);
        let mut at = 0;
        while let Decoded::Entry(entry, length) = decode(self.job.source.driver, &self.rest[at..]) {
            at += length;
            messages.extend(entry.map(|entry| message(&entry, &mut self.partial)));
        }
        self.rest.drain(..at);
        Ok(Some(messages))
    }

    /// Sends messages, again and again until the receiver has them; false if the forwarder has to end before.
    async fn send(&mut self, messages: &[Message]) -> io::Result<bool> {
        if messages.is_empty() {
            return Ok(true);
        }
        let batch = self.job.destination.encoder.encode(messages);
        let mut delays = Backoff::new(self.job.destination.retry_wait, MAX_WAIT);
        let mut failed = 0;
        loop {
            let had_connection = self.job.connection.is_some();
            let Err(error) = self.try_send(&batch).await else {
                if !std::mem::replace(&mut self.reached, true) {
                    tracing::info!(
                        container = self.job.container,
                        "the log driver's receiver is back"
                    );
                }
                return Ok(true);
            };
            self.job.connection = None;
            if *self.commands.borrow() != Command::Continue {
                return Ok(false);
            }
            // The receiver may just have been started again.
            if had_connection {
                continue;
            }
            if std::mem::replace(&mut self.reached, false) {
                let to = &self.job.destination.address;
                tracing::warn!(container = self.job.container, %to, %error, "the log driver's receiver is away; the container's output waits for it");
            }
            failed += 1;
            if self.job.destination.max_retries.is_some_and(|most| failed > most) {
                tracing::warn!(
                    container = self.job.container,
                    "the output that waited for the log driver's receiver is dropped after {failed} attempts"
                );
                self.cursor = open(&self.job, 0).await?;
                self.rest.clear();
                return Ok(true);
            }
            tokio::select! {
                () = tokio::time::sleep(delays.next_delay()) => {}
                changed = self.commands.changed() => if changed.is_err() { return Ok(false) },
            }
        }
    }

    async fn try_send(&mut self, batch: &super::Batch) -> io::Result<()> {
        let destination = &self.job.destination;
        let connection = match &mut self.job.connection {
            Some(connection) => connection,
            none => none.insert(destination.connect(&self.job.plugins).await?),
        };
        connection.send(batch, destination.send_timeout).await
    }
}

/// The position up to which the log was sent, or else the one before the last `tail` entries.
async fn open(job: &Job, tail: i64) -> io::Result<Option<Cursor>> {
    let (source, record) = (job.source.clone(), job.record.clone());
    let open = move || match load(&record) {
        Some(position) if tail < 0 => Cursor::at(&source.path, source.driver, &position),
        _ => Cursor::at_tail(&source.path, source.driver, tail),
    };
    spawn_blocking(open).await.map_err(io::Error::other)?
}

fn message(entry: &Entry, partial: &mut [Option<Partial>; 2]) -> Message {
    let ended = entry.text.ends_with(b"\n");
    let before = &mut partial[usize::from(entry.stderr)];
    let part = match before.take() {
        Some(part) => Some(Partial {
            ordinal: part.ordinal + 1,
            last: ended,
            ..part
        }),
        None if ended => None,
        None => Some(Partial {
            id: ids::random_hex(32),
            ordinal: 1,
            last: false,
        }),
    };
    if !ended {
        before.clone_from(&part);
    }
    Message {
        stderr: entry.stderr,
        time_nanos: entry.time_nanos,
        text: entry.text.strip_suffix(b"\n").unwrap_or(&entry.text).to_vec(),
        partial: part,
    }
}

/// The record always has the same length, so that it is replaced by one write.
fn save(record: &Path, position: &Position) -> io::Result<()> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(record)?;
    let Position {
        file: name,
        offset,
        number,
    } = position;
    let text = format!("{name:<64} {offset:020} {number:020}\n");
    file.write_all_at(text.as_bytes(), 0)
}

fn load(record: &Path) -> Option<Position> {
    let text = io::read_to_string(File::open(record).ok()?).ok()?;
    let mut words = text.split_ascii_whitespace();
    Some(Position {
        file: words.next()?.to_owned(),
        offset: words.next()?.parse().ok()?,
        number: words.next()?.parse().ok()?,
    })
}
