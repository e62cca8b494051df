//! The channel between a container's init process and its creator, until the command is executed.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use crate::sys::check;

const NAMESPACES: &[u8] = b"\x02";
const READY: &[u8] = b"\x06";
const LIMIT: usize = 16 << 10;

/// One end of the channel.
pub(super) struct InitChannel(OwnedFd);

/// What the creator receives.
pub(super) enum InitMessage {
    /// The init process is ready to execute the command.
    Ready,
    /// The init process has closed its end: it has executed a command, or was killed.
    Closed,
    /// The init process has failed, for this reason.
    Failure(String),
    /// The namespaces exist, and the init process waits for `hooks_done`.
    NamespacesReady,
}

/// The creator's end and the init process's.
pub(super) fn pair() -> io::Result<(InitChannel, InitChannel)> {
    let mut handles = [0; 2];
    let kind = libc::SOCK_SEQPACKET | libc::SOCK_CLOEXEC;
    // SAFETY: the kernel fills in two descriptors, which are ours.
    unsafe {
        check(libc::socketpair(libc::AF_UNIX, kind, 0, handles.as_mut_ptr()).into())?;
        let end = |fd| InitChannel(OwnedFd::from_raw_fd(fd));
        Ok((end(handles[0]), end(handles[1])))
    }
}

impl AsRawFd for InitChannel {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

impl InitChannel {
    pub(super) fn next(&self) -> io::Result<InitMessage> {
        let message = self.receive()?;
        Ok(match &*message {
            [] => InitMessage::Closed,
            READY => InitMessage::Ready,
            NAMESPACES => InitMessage::NamespacesReady,
            text => InitMessage::Failure(String::from_utf8_lossy(text).into_owned()),
        })
    }

    pub(super) fn hooks_done(&self, pid: i32) -> io::Result<()> {
        self.send(pid.to_string().as_bytes())
    }

    pub(super) fn ready(&self) -> io::Result<()> {
        self.send(READY)
    }

    pub(super) fn fail(&self, text: &str) {
        let _ = self.send(creel_text::prefix(text, LIMIT).as_bytes());
    }

    /// Reports that the namespaces exist, and waits for the hooks. Returns this process's id on the host.
    pub(super) fn wait_for_hooks(&self) -> io::Result<i32> {
        self.send(NAMESPACES)?;
        let answer = String::from_utf8_lossy(&self.receive()?).into_owned();
        answer.parse().map_err(|_| io::ErrorKind::UnexpectedEof.into())
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        // SAFETY: the buffer has the length given.
        let sent = unsafe {
            libc::send(
                self.0.as_raw_fd(),
                bytes.as_ptr().cast(),
                bytes.len(),
                libc::MSG_NOSIGNAL,
            )
        };
        check(sent as libc::c_long).map(drop)
    }

    fn receive(&self) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; LIMIT];
        loop {
            // SAFETY: the buffer has the length given.
            let size = unsafe { libc::recv(self.0.as_raw_fd(), buffer.as_mut_ptr().cast(), LIMIT, 0) };
            match check(size as libc::c_long) {
                Err(err) if err.kind() == io::ErrorKind::Interrupted => {}
                Err(err) => return Err(err),
                Ok(size) => {
                    buffer.truncate(size as usize);
                    return Ok(buffer);
                }
            }
        }
    }
}
