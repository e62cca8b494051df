//! The connections of creeld's clients, for what Node cannot do: see who a client is and whether it has read, and pass a
//! socket on.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use creel_failure::Backoff;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use crate::proto::{ClientSocket, SocketPeer, WaitUntilReadRequest};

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

/// The user and the process that have made the connection.
pub fn peer_of(socket: &ClientSocket) -> io::Result<SocketPeer> {
    let socket = duplicate(socket)?;
    let mut peer = libc::ucred {
        pid: 0,
        uid: u32::MAX,
        gid: u32::MAX,
    };
    let mut size = size_of::<libc::ucred>() as libc::socklen_t;
    // SAFETY: the call writes at most `size` bytes, to a variable that outlives it.
    match unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_PEERCRED,
            (&raw mut peer).cast(),
            &raw mut size,
        )
    } {
        0 => Ok(SocketPeer {
            uid: peer.uid,
            pid: peer.pid,
        }),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Returns when the client has read everything or is gone, or at the time limit.
pub async fn wait_until_read(request: WaitUntilReadRequest) -> io::Result<()> {
    let socket = duplicate(&request.socket.unwrap_or_default())?;
    until_read(&socket, Duration::from_millis(request.timeout_millis.into())).await
}

/// The same for a connection of this process.
pub async fn until_read(socket: &impl AsRawFd, timeout: Duration) -> io::Result<()> {
    let end = Instant::now() + timeout;
    let mut delays = Backoff::new(Duration::from_millis(1), Duration::from_millis(8));
    loop {
        let mut unread: libc::c_int = 0;
        // SAFETY: the call writes one integer, to a variable that outlives it.
        if unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut unread) } != 0 {
            return Err(io::Error::last_os_error());
        }
        if unread == 0 || Instant::now() >= end {
            return Ok(());
        }
        sleep(delays.next_delay()).await;
    }
}
