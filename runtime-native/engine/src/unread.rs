//! Finds out for creeld, which cannot ask the kernel, whether a client has read what was sent to it.

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use tokio::time::{Instant, sleep};

use crate::proto::WaitUntilReadRequest;

const LONGEST_PAUSE: Duration = Duration::from_millis(8);

/// Returns when the peer of another process's UNIX socket has read everything or is gone, or at the time limit.
pub async fn wait_until_read(request: WaitUntilReadRequest) -> io::Result<()> {
    let end = Instant::now() + Duration::from_millis(request.timeout_millis.into());
    let pid = Pid::from_raw(request.pid.max(0)).ok_or(io::ErrorKind::InvalidInput)?;
    let process = pidfd_open(pid, PidfdFlags::empty())?;
    let socket = pidfd_getfd(process, request.descriptor, PidfdGetfdFlags::empty())?;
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
