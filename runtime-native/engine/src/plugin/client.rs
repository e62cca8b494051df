//! Calls a plugin: JSON in a POST request, on a connection of its own.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use creel_runtime::short_path::ShortPath;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Answer, PluginDirs};
use crate::dial::{Address, Duplex, Socket};
use crate::error::{EngineError, ErrorCode, Result};

const MEDIA_TYPE: &str = "application/vnd.docker.plugins.v1.2+json";
const MAX_ANSWER: usize = 16 << 20;
/// The most characters of a plugin's text in an error.
const MAX_TEXT: usize = 1000;
const RECONNECT: Duration = Duration::from_millis(100);

/// How long a call may take.
#[derive(Clone, Copy)]
pub struct Timeouts {
    /// Until a plugin that is starting accepts connections.
    pub connect: Duration,
    /// In all.
    pub total: Duration,
}

impl Timeouts {
    /// For those who only might need the plugin.
    pub const QUICK: Self = Self::seconds(0, 2);
    pub const DEFAULT: Self = Self::seconds(15, 30);
    /// For what may have to attach a disk in a cloud.
    pub const LONG: Self = Self::seconds(15, 120);
    /// For calls that nobody waits for.
    pub const BACKGROUND: Self = Self::seconds(0, 600);

    const fn seconds(connect: u64, total: u64) -> Self {
        Self {
            connect: Duration::from_secs(connect),
            total: Duration::from_secs(total),
        }
    }
}

/// Why a call has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The plugin has not got the request.
    Unreachable,
    /// It may have carried it out.
    Unanswered,
    /// It has answered with an error.
    Refused,
    /// It lacks the method.
    NotImplemented,
}

/// The answer to a call, or why there is none with the error for users.
pub type Outcome = std::result::Result<Answer, (CallError, EngineError)>;

/// The way to one plugin.
pub struct Client {
    pub name: String,
    pub address: Address,
    /// In lower case. A plugin that runs by itself is asked for them.
    pub kinds: OnceLock<Vec<String>>,
    /// Replaces the usual limits.
    pub timeout: Option<Duration>,
    /// Of a managed plugin.
    pub dirs: Option<PluginDirs>,
}

impl Client {
    /// Calls a method, such as `VolumeDriver.Get`.
    pub async fn call(&self, method: &str, body: Value, timeouts: Timeouts) -> Result<Answer> {
        self.try_call(method, body, self.adjusted(timeouts))
            .await
            .map_err(|(_, error)| error)
    }

    /// The same for a method that a plugin may lack: then the answer is empty.
    pub async fn call_optional(&self, method: &str, body: Value) -> Result<Answer> {
        match self
            .try_call(method, body, self.adjusted(Timeouts::DEFAULT))
            .await
        {
            Err((CallError::NotImplemented, _)) => Ok(Answer::default()),
            outcome => outcome.map_err(|(_, error)| error),
        }
    }

    /// The limits with the plugin's own time-out, which does not make quick calls longer.
    pub fn adjusted(&self, timeouts: Timeouts) -> Timeouts {
        let total = self
            .timeout
            .filter(|_| timeouts.total >= Timeouts::DEFAULT.total)
            .unwrap_or(timeouts.total);
        Timeouts {
            connect: timeouts.connect.min(total),
            total,
        }
    }

    /// Calls a method with exactly these limits.
    pub async fn try_call(&self, method: &str, body: Value, timeouts: Timeouts) -> Outcome {
        let failed = |why, text: String| (why, self.error(method, text));
        let begun = Instant::now();
        let stream = self.connect(timeouts.connect).await;
        let stream = stream.map_err(|e| {
            failed(
                CallError::Unreachable,
                format!("cannot connect to {}: {e}", self.address),
            )
        })?;
        let (status, bytes) = match timeout_at(begun + timeouts.total, exchange(stream, method, &body)).await
        {
            Ok(Ok(answered)) => answered,
            Ok(Err(error)) => return Err(failed(CallError::Unanswered, format!("no valid answer: {error}"))),
            Err(_) => return Err((CallError::Unanswered, self.late(method, timeouts.total))),
        };
        let parsed = match bytes.trim_ascii() {
            b"" | b"null" => Some(json!({})),
            // As in Go, what follows the first value does not count.
            text => {
                let first = serde_json::Deserializer::from_slice(text)
                    .into_iter::<Value>()
                    .next();
                first.and_then(|value| value.ok()).filter(Value::is_object)
            }
        };
        let raw = || shortened(&String::from_utf8_lossy(&bytes));
        let answer = Answer(parsed.clone().unwrap_or_default());
        match (status, answer.text("Err") + &answer.text("Error")) {
            (_, text) if !text.is_empty() => Err(failed(CallError::Refused, shortened(&text))),
            (StatusCode::OK, _) if parsed.is_some() => Ok(answer),
            (StatusCode::OK, _) => Err(failed(
                CallError::Unanswered,
                format!("the response is not a JSON object: {:?}", raw()),
            )),
            (StatusCode::NOT_FOUND, _) => Err(failed(CallError::NotImplemented, "not implemented".into())),
            (status, _) => Err(failed(CallError::Refused, format!("status {status}: {}", raw()))),
        }
    }

    /// An error that names the plugin and the method.
    pub fn error(&self, method: &str, text: impl std::fmt::Display) -> EngineError {
        EngineError::new(
            ErrorCode::PluginFailed,
            format!("plugin {}: {method}: {text}", self.name),
        )
    }

    pub fn late(&self, method: &str, limit: Duration) -> EngineError {
        self.error(
            method,
            format_args!("no response within {} s", limit.as_secs_f32()),
        )
    }

    /// Connects, and tries again until the limit.
    pub async fn connect(&self, limit: Duration) -> io::Result<Box<dyn Duplex>> {
        let end = Instant::now() + limit;
        loop {
            match connect(&self.address).await {
                Err(_) if Instant::now() + RECONNECT < end => sleep(RECONNECT).await,
                connected => return connected,
            }
        }
    }

    /// Asks a plugin that runs by itself what it implements, once.
    pub async fn activate(&self, timeouts: Timeouts) -> Result<&[String]> {
        if self.kinds.get().is_none() {
            let answer = self.call("Plugin.Activate", json!({}), timeouts).await?;
            let kinds = answer.list("Implements").into_iter();
            let _ = self.kinds.set(
                kinds
                    .filter_map(|kind| Some(kind.0.as_str()?.to_ascii_lowercase()))
                    .collect(),
            );
        }
        Ok(self.kinds.get().map_or(&[], Vec::as_slice))
    }

    /// Whether the plugin is of a kind; none if it has not said so yet.
    pub fn implements(&self, kind: &str) -> Option<bool> {
        self.kinds.get().map(|kinds| kinds.iter().any(|own| own == kind))
    }

    /// Where the host has a path that the plugin has named; none if the plugin has no such path to give.
    pub fn host_path(&self, path: &Path) -> Option<PathBuf> {
        match &self.dirs {
            Some(dirs) => dirs.host_path(path),
            None => path.is_absolute().then(|| path.to_owned()),
        }
    }
}

async fn connect(address: &Address) -> io::Result<Box<dyn Duplex>> {
    if let Address::Unix(path) = address {
        let short = ShortPath::of(path).map_err(io::Error::other)?;
        return Ok(Box::new(UnixStream::connect(short.as_str()).await?));
    }
    match Socket::open(address).await? {
        Socket::Stream(stream) => Ok(stream),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

async fn exchange(
    stream: Box<dyn Duplex>,
    method: &str,
    body: &Value,
) -> std::result::Result<(StatusCode, Bytes), Failure> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::post(format!("/{method}"))
        .header("host", "plugin.moby.localhost")
        .header("accept", MEDIA_TYPE)
        .header("content-type", MEDIA_TYPE)
        .body(Full::new(Bytes::from(body.to_string())))?;
    let answer = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        Ok((
            status,
            Limited::new(response.into_body(), MAX_ANSWER)
                .collect()
                .await?
                .to_bytes(),
        ))
    };
    tokio::select! {
        biased;
        answer = answer => answer,
        Err(error) = connection => Err(error.into()),
    }
}

fn shortened(text: &str) -> String {
    text.trim()
        .chars()
        .take(MAX_TEXT)
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}
