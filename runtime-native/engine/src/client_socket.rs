//! The connections of creeld's clients, for what Node cannot do: see whether a client has read, and pass a socket on.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use crate::proto::{ClientSocket, WaitUntilReadRequest};

const LONGEST_PAUSE: Duration = Duration::from_millis(8);

fn duplicate(socket: &ClientSocket) -> io::Result<OwnedFd> {
    let pid = Pid::from_raw(socket.pid.max(0)).ok_or(io::ErrorKind::InvalidInput)?;
    let process = pidfd_open(pid, PidfdFlags::empty())?;
    let copy = pidfd_getfd(process, socket.descriptor, PidfdGetfdFlags::empty())?;
    match rustix::fs::fstat(&copy)?.st_ino == socket.inode {
        true => Ok(copy),
        false => Err(io::ErrorKind::NotConnected.into()),
    }
}

/// The connection as one of this process.
pub fn take(socket: &ClientSocket) -> io::Result<UnixStream> {
    let stream = std::os::unix::net::UnixStream::from(duplicate(socket)?);
    // Fails for other kinds of sockets.
    stream.local_addr()?;
    stream.set_nonblocking(true)?;
    UnixStream::from_std(stream)
}

/// Returns when the client has read everything or is gone, or at the time limit.
pub async fn wait_until_read(request: WaitUntilReadRequest) -> io::Result<()> {
    let end = Instant::now() + Duration::from_millis(request.timeout_millis.into());
    let socket = duplicate(&request.socket.unwrap_or_default())?;
    let mut pause = Duration::from_millis(1);
    loop {
        let mut unread: libc::c_int = 0;
        // SAFETY: the call writes one integer, to a variable that outlives it.
        if unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut unread) } != 0 {
            return Err(io::Error::last_os_error());
        }
        if unread == 0 || Instant::now() >= end {
            return Ok(());
        }
        sleep(pause).await;
        pause = LONGEST_PAUSE.min(pause * 2);
    }
}
