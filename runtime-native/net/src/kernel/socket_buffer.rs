//! The size of a socket's buffer.

use socket2::SockRef;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Sets the receive buffer, beyond `net.core.rmem_max` unless the process is in a user namespace.
pub(crate) fn enlarge_for_receiving(socket: BorrowedFd, bytes: usize) -> io::Result<()> {
    let size = libc::c_int::try_from(bytes).map_err(io::Error::other)?;
    // SAFETY: a valid descriptor; the value outlives the call, which gets its length.
    let forced = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_RCVBUFFORCE,
            (&raw const size).cast(),
            size_of_val(&size) as libc::socklen_t,
        )
    };
    match forced {
        0 => Ok(()),
        _ => SockRef::from(&socket).set_recv_buffer_size(bytes),
    }
}
