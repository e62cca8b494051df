//! Joins a client with the streams of a process. The kernel moves the bytes from socket to socket, without copying them.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::time::Duration;

use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::UnixStream;

use super::ClientStream;
use crate::error::{EngineError, Result};
use crate::stream_socket::closed;

/// How long a client's stream stays open until the exit of its process is recorded.
const EXIT_RECORD_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_SPLICE: usize = 1 << 20;

/// `splice` needs a pipe for each direction. They are created before the process starts, while a failure can be reported.
pub struct Pipes {
    input: Pipe,
    output: Pipe,
}

type Pipe = (PipeReader, PipeWriter);

impl Pipes {
    pub fn new() -> Result<Self> {
        let pipe = || io::pipe().map_err(|e| EngineError::io("create a pipe", e));
        Ok(Self {
            input: pipe()?,
            output: pipe()?,
        })
    }

    /// Runs until the process closes its side or the client disconnects. A client that has only shut down its sending side
    /// still reads. The client sees the end of the output once `settled` is done, so that it can ask for the exit code then.
    pub async fn join(
        self,
        mut client: ClientStream,
        mut process: UnixStream,
        settled: impl Future<Output = ()>,
    ) {
        let (from_process, mut to_process) = process.split();
        let input = async {
            if to_process.write_all(&client.head).await.is_ok() {
                // Here and below, an error means that one side has gone, which ends the stream.
                let _ = forward(&client.socket, &self.input, to_process.as_ref()).await;
            }
            // As above.
            let _ = to_process.shutdown().await;
            closed(&client.socket).await;
        };
        let output = async {
            // As above.
            let _ = forward(from_process.as_ref(), &self.output, &client.socket).await;
            let _ = tokio::time::timeout(EXIT_RECORD_TIMEOUT, settled).await;
        };
        tokio::select! {
            () = input => {}
            () = output => {}
        }
        if client.loan.is_none() {
            // As above.
            let _ = client.socket.shutdown().await;
        }
    }
}

/// Moves bytes until `from` ends. The pipe is emptied after each read, so that only the sockets can block.
async fn forward(from: &UnixStream, (reader, writer): &Pipe, to: &UnixStream) -> io::Result<()> {
    loop {
        let fill = || splice(from, writer, MAX_SPLICE);
        let mut left = from.async_io(Interest::READABLE, fill).await?;
        if left == 0 {
            return Ok(());
        }
        while left > 0 {
            left -= to
                .async_io(Interest::WRITABLE, || splice(reader, to, left))
                .await?;
        }
        tokio::task::coop::consume_budget().await;
    }
}

fn splice(from: &impl AsRawFd, to: &impl AsRawFd, most: usize) -> io::Result<usize> {
    let (from, to) = (from.as_raw_fd(), to.as_raw_fd());
    // SAFETY: both descriptors are open, and the call gets no memory.
    let moved = unsafe { libc::splice(from, null_mut(), to, null_mut(), most, libc::SPLICE_F_NONBLOCK) };
    usize::try_from(moved).map_err(|_| io::Error::last_os_error())
}
