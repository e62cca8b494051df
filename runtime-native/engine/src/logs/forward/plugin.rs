//! Log plugins: each container's output goes to a named pipe, as protobuf messages after their length.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use creel_failure::Backoff;
use prost::Message as _;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{CWD, FileType, Mode};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::time::{sleep, timeout};

use super::{Batch, Destination, Encoder, Message};
use crate::clock::rfc3339_nano;
use crate::definition::Definition;
use crate::dial::Address;
use crate::ids;
use crate::plugin::{CallError, Held, PluginAccess, PluginDirs, Timeouts, kind};
use crate::proto::LogConfig;

const POLL_DELAYS: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_secs(1));

/// The destination of a container whose log driver is a plugin.
pub fn destination(definition: &Definition, mut log: LogConfig) -> Destination {
    log.options.retain(|name, _| !name.starts_with("cache-"));
    let argv = definition.merged.argv();
    let info = json!({
        "Config": log.options,
        "ContainerID": definition.id,
        "ContainerName": format!("/{}", definition.name),
        "ContainerEntrypoint": argv.first(),
        "ContainerArgs": argv.get(1..),
        "ContainerImageID": definition.image_id,
        "ContainerImageName": definition.spec.image,
        "ContainerCreated": rfc3339_nano(definition.created_nanos),
        "ContainerEnv": definition.merged.env,
        "ContainerLabels": definition.merged.labels,
        "LogPath": "",
        "DaemonName": "docker",
    });
    Destination {
        connects_later: true,
        ..Destination::new(
            Address::Plugin {
                name: log.driver,
                info,
            },
            Entries,
        )
    }
}

/// The pipe to a plugin. On drop it is closed, and then the plugin is told so.
pub struct Pipe {
    sender: pipe::Sender,
    _logging: Held,
}

/// A named pipe, which is removed on drop. Those who have opened it keep it.
struct Fifo(PathBuf);

impl Drop for Fifo {
    fn drop(&mut self) {
        creel_failure::remove_leftover(&self.0);
    }
}

impl Pipe {
    /// Has a plugin read a new pipe. The error is `InvalidInput` if the plugin refuses.
    pub(super) async fn open(plugins: &PluginAccess, name: &str, info: &Value) -> io::Result<Self> {
        let timeouts = Timeouts::BACKGROUND;
        let plugin = plugins
            .directory
            .get(name, kind::LOG, timeouts)
            .await
            .map_err(io::Error::other)?;
        let (dir, id) = (
            plugin
                .dirs
                .as_ref()
                .map_or(PluginDirs::LOGGING.into(), PluginDirs::logging),
            ids::new_id(),
        );
        fs::create_dir_all(&dir)?;
        let fifo = Fifo(dir.join(&id));
        rustix::fs::mknodat(CWD, &fifo.0, FileType::Fifo, Mode::from_raw_mode(0o700), 0)?;
        let file = Path::new(PluginDirs::LOGGING).join(&id);
        let mut logging = plugins.leases.hold(&id, "");
        let start = ("LogDriver.StartLogging", json!({ "File": file, "Info": info }));
        let mut start = Box::pin(logging.try_acquire(
            &plugin,
            start,
            ("LogDriver.StopLogging", json!({ "File": file })),
            timeouts,
        ));
        // Plugins open the pipe before or after they answer, and wait for its other end.
        let (started, sender) = tokio::select! {
            sender = open_fifo_writer(&fifo.0) => (start.as_mut().await, Some(sender?)),
            started = &mut start => (started, None),
        };
        drop(start);
        started.map_err(|(why, error)| match why {
            CallError::Refused => io::Error::new(io::ErrorKind::InvalidInput, error),
            _ => io::Error::other(error),
        })?;
        let sender = match sender {
            Some(sender) => sender,
            None => timeout(Timeouts::DEFAULT.total, open_fifo_writer(&fifo.0)).await??,
        };
        Ok(Self {
            sender,
            _logging: logging,
        })
    }

    /// Returns when the plugin has read all of it, however long that takes: what is in the pipe would be lost with the plugin.
    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sender.write_all(bytes).await?;
        let mut delays = POLL_DELAYS;
        while rustix::io::ioctl_fionread(&self.sender)? > 0 {
            let mut poll = [PollFd::new(&self.sender, PollFlags::empty())];
            rustix::event::poll(&mut poll, Some(&Timespec::default()))?;
            if poll[0].revents().contains(PollFlags::ERR) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            sleep(delays.next_delay()).await;
        }
        Ok(())
    }
}

async fn open_fifo_writer(path: &Path) -> io::Result<pipe::Sender> {
    let mut delays = POLL_DELAYS;
    loop {
        match pipe::OpenOptions::new().open_sender(path) {
            Err(error) if error.raw_os_error() == Some(libc::ENXIO) => sleep(delays.next_delay()).await,
            opened => return opened,
        }
    }
}

#[derive(prost::Message)]
struct LogEntry {
    #[prost(string, tag = "1")]
    source: String,
    #[prost(int64, tag = "2")]
    time_nano: i64,
    #[prost(bytes = "vec", tag = "3")]
    line: Vec<u8>,
    #[prost(bool, tag = "4")]
    partial: bool,
    #[prost(message, optional, tag = "5")]
    part: Option<Part>,
}

#[derive(prost::Message)]
struct Part {
    #[prost(bool, tag = "1")]
    last: bool,
    #[prost(string, tag = "2")]
    id: String,
    #[prost(uint32, tag = "3")]
    ordinal: u32,
}

struct Entries;

impl Encoder for Entries {
    fn encode(&self, messages: &[Message]) -> Batch {
        let encode = |message: &Message| {
            let entry = LogEntry {
                source: if message.stderr { "stderr" } else { "stdout" }.into(),
                time_nano: message.time_nanos,
                line: message.text.clone(),
                partial: message.partial.is_some(),
                part: message.partial.clone().map(|part| Part {
                    last: part.last,
                    id: part.id,
                    ordinal: part.ordinal,
                }),
            };
            [
                (entry.encoded_len() as u32).to_be_bytes().to_vec(),
                entry.encode_to_vec(),
            ]
            .concat()
        };
        Batch {
            packets: messages.iter().map(encode).collect(),
            acknowledgement: None,
        }
    }
}
