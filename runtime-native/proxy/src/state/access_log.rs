//! The access log: a line of JSON for each request. A thread writes it, so that a slow or full disk delays no request.

use crate::lock;
use crate::protocol::outcome::Outcome;
use serde::Serialize;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, SystemTime};

const FILE: &str = "/access.log";
const OLD_FILE: &str = "/access.log.1";
const MAX_FILE_BYTES: u64 = 20 << 20;
/// Further lines are dropped.
const MAX_WAITING_BYTES: usize = 4 << 20;
const MAX_TEXT_BYTES: usize = 1024;
const PAUSE: Duration = Duration::from_millis(100);

pub struct Line<'a> {
    pub client: IpAddr,
    pub method: &'a str,
    pub host: &'a str,
    pub path: &'a str,
    pub outcome: Outcome,
    pub took: Duration,
    pub route: &'a str,
    /// These two may be empty.
    pub cause: &'a str,
    pub task: &'a str,
    pub version: Option<u64>,
}

#[derive(Serialize)]
struct Written<'a> {
    /// Milliseconds since the epoch.
    time: u64,
    client: IpAddr,
    method: &'a str,
    host: &'a str,
    path: &'a str,
    status: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    grpc: Option<u8>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    error: bool,
    microseconds: u64,
    route: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cause: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    task: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
}

#[derive(Default)]
pub struct AccessLog {
    waiting: Mutex<Vec<u8>>,
    filled: Condvar,
}

impl AccessLog {
    pub fn start() -> io::Result<Arc<Self>> {
        let log = Arc::new(Self::default());
        let own = log.clone();
        std::thread::Builder::new()
            .name("access-log".into())
            .spawn(move || {
                loop {
                    drop(
                        own.filled
                            .wait_while(lock(&own.waiting), |waiting| waiting.is_empty()),
                    );
                    std::thread::sleep(PAUSE);
                    own.flush();
                }
            })?;
        Ok(log)
    }

    pub fn add(&self, line: &Line) {
        fn short(text: &str) -> &str {
            creel_text::prefix(text, MAX_TEXT_BYTES)
        }
        let written = Written {
            time: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
            client: line.client,
            method: short(line.method),
            host: line.host,
            path: short(line.path),
            status: line.outcome.status.as_u16(),
            grpc: line.outcome.grpc_status,
            error: line.outcome.is_error(),
            microseconds: line.took.as_micros() as u64,
            route: line.route,
            cause: short(line.cause),
            task: short(line.task),
            version: line.version,
        };
        let mut waiting = lock(&self.waiting);
        if waiting.is_empty() {
            self.filled.notify_one();
        }
        if waiting.len() < MAX_WAITING_BYTES && serde_json::to_writer(&mut *waiting, &written).is_ok() {
            waiting.push(b'\n');
        }
    }

    /// The file is opened each time, as a predecessor or a successor may have renamed it.
    pub fn flush(&self) {
        let lines = std::mem::take(&mut *lock(&self.waiting));
        if fs::metadata(FILE).is_ok_and(|file| file.len() >= MAX_FILE_BYTES) {
            // a predecessor or a successor may have been first
            let _ = fs::rename(FILE, OLD_FILE);
        }
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(FILE);
        // lines that do not fit on the disk are lost
        let _ = file.and_then(|mut file| file.write_all(&lines));
    }
}
