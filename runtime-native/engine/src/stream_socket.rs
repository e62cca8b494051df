//! One-time sockets for data that does not fit into messages: archives, logs, terminals.

pub mod client;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec};
use tokio::net::{UnixListener, UnixStream};

use self::client::Offers;
use crate::error::{EngineError, Result};
use crate::ids::random_hex;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The directory of the one-time sockets.
pub struct StreamSockets {
    dir: PathBuf,
    offers: Offers,
}

/// A socket that accepts one connection. It is removed after that, or after ten seconds without one.
pub struct StreamSocket {
    path: PathBuf,
    listener: UnixListener,
}

impl StreamSockets {
    /// Creates the directory, accessible only to the engine's user, and removes what an earlier engine left in it.
    pub fn open(dir: &Path) -> Result<Self> {
        let failed = |e| EngineError::io(format_args!("prepare {}", dir.display()), e);
        if dir.exists() {
            creel_runtime::remove_state_dir(dir).map_err(failed)?;
        }
        fs::create_dir_all(dir).map_err(failed)?;
        fs::set_permissions(dir, fs::Permissions::from_mode(0o700)).map_err(failed)?;
        Ok(Self {
            dir: dir.to_path_buf(),
            offers: Offers::default(),
        })
    }

    /// A path for another socket, which nothing uses yet.
    pub fn new_path(&self) -> PathBuf {
        self.dir.join(random_hex(12))
    }

    /// Creates a socket with a random name.
    pub fn create(&self) -> Result<StreamSocket> {
        let path = self.new_path();
        let failed = |e| EngineError::io(format_args!("make the socket {}", path.display()), e);
        let listener = UnixListener::bind(&path).map_err(failed)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).map_err(failed)?;
        Ok(StreamSocket { path, listener })
    }
}

impl StreamSocket {
    /// The path to connect to.
    pub fn path(&self) -> String {
        self.path.to_string_lossy().into_owned()
    }

    /// Accepts the connection; `None` if there is none in time.
    pub async fn accept(self) -> Option<UnixStream> {
        let accepted = tokio::time::timeout(TIMEOUT, self.listener.accept()).await;
        match accepted {
            Ok(Ok((stream, _))) => Some(stream),
            _ => None,
        }
    }
}

impl Drop for StreamSocket {
    fn drop(&mut self) {
        creel_failure::remove_leftover(&self.path);
    }
}

/// Returns when the client has closed the connection. One that has only shut down its sending side still reads. Received
/// data is discarded.
pub async fn hung_up(stream: &UnixStream) {
    let mut waste = [0u8; 1024];
    loop {
        if stream.readable().await.is_err() {
            return;
        }
        match stream.try_read(&mut waste) {
            Ok(0) => break,
            Ok(_) => {}
            Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => {}
            Err(_) => return,
        }
    }
    closed(stream).await;
}

/// The same, without reading from the stream. The kernel only reports this to `poll`.
pub async fn closed(stream: &UnixStream) {
    loop {
        let mut poll = [PollFd::new(stream, PollFlags::empty())];
        let polled = rustix::event::poll(
            &mut poll,
            Some(&Timespec {
                tv_sec: 0,
                tv_nsec: 0,
            }),
        );
        if polled.is_err() || poll[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
