use std::fs::File;
use std::io;
use std::mem;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;

use crate::protocol::MAX_MESSAGE;

/// A pair of connected packet sockets.
pub(crate) fn packet_pair() -> io::Result<(OwnedFd, OwnedFd)> {
    let mut fds = [0; 2];
    let kind = libc::SOCK_SEQPACKET | libc::SOCK_CLOEXEC;
    // SAFETY: the array takes the two descriptors, which are then ours.
    check(unsafe { libc::socketpair(libc::AF_UNIX, kind, 0, fds.as_mut_ptr()) })?;
    Ok(unsafe { (OwnedFd::from_raw_fd(fds[0]), OwnedFd::from_raw_fd(fds[1])) })
}

/// Listens on the UNIX socket `name` in a directory. The directory's path may be longer than a socket address.
pub(crate) fn listen(directory: &Path, name: &str, kind: i32) -> io::Result<OwnedFd> {
    let directory = File::open(directory)?;
    let socket = socket(kind | libc::SOCK_NONBLOCK)?;
    let address = address(&directory, name)?;
    let length = mem::size_of::<libc::sockaddr_un>() as u32;
    // SAFETY: the address has the length given.
    check(unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) })?;
    check(unsafe { libc::listen(socket.as_raw_fd(), 128) })?;
    Ok(socket)
}

/// Connects to the socket `name` in a directory. Does not wait: if the queue is full, that is an error.
#[cfg(feature = "client")]
pub(crate) fn connect(directory: &Path, name: &str) -> io::Result<OwnedFd> {
    let directory = File::open(directory)?;
    let socket = socket(libc::SOCK_SEQPACKET | libc::SOCK_NONBLOCK)?;
    let address = address(&directory, name)?;
    let length = mem::size_of::<libc::sockaddr_un>() as u32;
    // SAFETY: the address has the length given.
    check(unsafe { libc::connect(socket.as_raw_fd(), (&raw const address).cast(), length) })?;
    Ok(socket)
}

/// Accepts a connection; none if there is none.
pub(crate) fn accept(listener: &OwnedFd) -> io::Result<Option<OwnedFd>> {
    let flags = libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: no address is asked for.
    let fd = unsafe {
        libc::accept4(
            listener.as_raw_fd(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            flags,
        )
    };
    if fd >= 0 {
        return Ok(Some(unsafe { OwnedFd::from_raw_fd(fd) }));
    }
    match io::Error::last_os_error() {
        err if err.kind() == io::ErrorKind::WouldBlock || err.kind() == io::ErrorKind::Interrupted => {
            Ok(None)
        }
        err => Err(err),
    }
}

fn socket(kind: i32) -> io::Result<OwnedFd> {
    // SAFETY: a new descriptor, ours.
    let fd = check(unsafe { libc::socket(libc::AF_UNIX, kind | libc::SOCK_CLOEXEC, 0) })?;
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

fn address(directory: &File, name: &str) -> io::Result<libc::sockaddr_un> {
    // An address holds 107 bytes. The path through the descriptor is short, whatever the directory's path is.
    let path = format!("/proc/self/fd/{}/{name}", directory.as_raw_fd());
    // SAFETY: all zeroes are a valid sockaddr_un.
    let mut address: libc::sockaddr_un = unsafe { mem::zeroed() };
    address.sun_family = libc::AF_UNIX as u16;
    if path.len() >= address.sun_path.len() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "the socket's name is too long",
        ));
    }
    for (slot, byte) in address.sun_path.iter_mut().zip(path.bytes()) {
        *slot = byte as libc::c_char;
    }
    Ok(address)
}

/// Sends a message, with descriptors.
pub(crate) fn send(socket: RawFd, bytes: &[u8], with: &[RawFd]) -> io::Result<()> {
    let mut part = libc::iovec {
        iov_base: bytes.as_ptr() as *mut _,
        iov_len: bytes.len(),
    };
    let mut control = [0u64; 4];
    // SAFETY: all zeroes are a valid msghdr; the buffers outlive the call and the control message fits its buffer.
    unsafe {
        let mut message: libc::msghdr = mem::zeroed();
        message.msg_iov = &mut part;
        message.msg_iovlen = 1;
        if !with.is_empty() {
            let size = mem::size_of_val(with) as u32;
            message.msg_control = control.as_mut_ptr().cast();
            message.msg_controllen = libc::CMSG_SPACE(size) as _;
            let header = libc::CMSG_FIRSTHDR(&message);
            (*header).cmsg_level = libc::SOL_SOCKET;
            (*header).cmsg_type = libc::SCM_RIGHTS;
            (*header).cmsg_len = libc::CMSG_LEN(size) as _;
            let data = libc::CMSG_DATA(header).cast::<RawFd>();
            for (index, fd) in with.iter().enumerate() {
                data.add(index).write_unaligned(*fd);
            }
        }
        loop {
            let sent = libc::sendmsg(socket, &message, libc::MSG_NOSIGNAL);
            if sent >= 0 {
                return Ok(());
            }
            let err = io::Error::last_os_error();
            if err.kind() != io::ErrorKind::Interrupted {
                return Err(err);
            }
        }
    }
}

/// Receives a message and the descriptors sent with it. An empty one means that the other side has closed the socket.
pub(crate) fn receive(socket: RawFd, buffer: &mut [u8]) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut part = libc::iovec {
        iov_base: buffer.as_mut_ptr().cast(),
        iov_len: buffer.len(),
    };
    let mut control = [0u64; 8];
    let mut fds = Vec::new();
    // SAFETY: as in send; each descriptor in the control message is new and becomes ours once.
    unsafe {
        let mut message: libc::msghdr = mem::zeroed();
        message.msg_iov = &mut part;
        message.msg_iovlen = 1;
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = mem::size_of_val(&control) as _;
        let got = libc::recvmsg(socket, &mut message, libc::MSG_CMSG_CLOEXEC);
        if got < 0 {
            return Err(io::Error::last_os_error());
        }
        let mut header = libc::CMSG_FIRSTHDR(&message);
        while !header.is_null() {
            if (*header).cmsg_level == libc::SOL_SOCKET && (*header).cmsg_type == libc::SCM_RIGHTS {
                let size = (*header).cmsg_len as usize - libc::CMSG_LEN(0) as usize;
                for index in 0..size / mem::size_of::<RawFd>() {
                    let fd = libc::CMSG_DATA(header)
                        .cast::<RawFd>()
                        .add(index)
                        .read_unaligned();
                    fds.push(OwnedFd::from_raw_fd(fd));
                }
            }
            header = libc::CMSG_NXTHDR(&message, header);
        }
        if message.msg_flags & (libc::MSG_TRUNC | libc::MSG_CTRUNC) != 0 {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "message too long"));
        }
        Ok((got as usize, fds))
    }
}

/// Receives a message of any valid length, and the descriptors sent with it. An empty one means that the other side has
/// closed the socket.
pub(crate) fn receive_whole(socket: RawFd) -> io::Result<(Vec<u8>, Vec<OwnedFd>)> {
    let flags = libc::MSG_PEEK | libc::MSG_TRUNC;
    // SAFETY: nothing is written to a buffer without room.
    let size = check(unsafe { libc::recv(socket, std::ptr::null_mut(), 0, flags) } as i32)?;
    // A buffer for the longest message would be most of the memory that a start touches.
    let mut buffer = vec![0; MAX_MESSAGE.min(size as usize)];
    let (_, fds) = receive(socket, &mut buffer)?;
    Ok((buffer, fds))
}

/// Makes reads and writes return immediately.
pub(crate) fn set_nonblocking(fd: &OwnedFd) -> io::Result<()> {
    // SAFETY: plain fcntl calls on an open descriptor.
    let flags = check(unsafe { libc::fcntl(fd.as_raw_fd(), libc::F_GETFL) })?;
    check(unsafe { libc::fcntl(fd.as_raw_fd(), libc::F_SETFL, flags | libc::O_NONBLOCK) })?;
    Ok(())
}

/// A pipe: its reading end and its writing end.
pub(crate) fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    let mut fds = [0; 2];
    // SAFETY: the array takes the two descriptors, which are then ours.
    check(unsafe { libc::pipe2(fds.as_mut_ptr(), libc::O_CLOEXEC) })?;
    Ok(unsafe { (OwnedFd::from_raw_fd(fds[0]), OwnedFd::from_raw_fd(fds[1])) })
}

/// Reads what is available: none if there is nothing yet, 0 at the end.
pub(crate) fn read(fd: &OwnedFd, buffer: &mut [u8]) -> io::Result<Option<usize>> {
    // SAFETY: the buffer has the length given.
    let got = unsafe { libc::read(fd.as_raw_fd(), buffer.as_mut_ptr().cast(), buffer.len()) };
    outcome(got)
}

/// Writes as much as possible: none if nothing can be written now.
pub(crate) fn write(fd: &OwnedFd, bytes: &[u8]) -> io::Result<Option<usize>> {
    // SAFETY: the buffer has the length given.
    let sent = unsafe { libc::write(fd.as_raw_fd(), bytes.as_ptr().cast(), bytes.len()) };
    outcome(sent)
}

/// Like [`write`], for bytes in several parts.
pub(crate) fn write_parts(fd: &OwnedFd, parts: &[io::IoSlice<'_>]) -> io::Result<Option<usize>> {
    // SAFETY: an IoSlice has the layout of an iovec, and the list has the length given.
    let sent = unsafe { libc::writev(fd.as_raw_fd(), parts.as_ptr().cast(), parts.len() as i32) };
    outcome(sent)
}

/// Moves what is available from a socket into a pipe without copying it: none if one of them is not ready, 0 at the end.
pub(crate) fn splice(from: &OwnedFd, pipe: &OwnedFd) -> io::Result<Option<usize>> {
    let (from, pipe, none) = (from.as_raw_fd(), pipe.as_raw_fd(), std::ptr::null_mut());
    // SAFETY: both descriptors are open, and the call gets no memory.
    outcome(unsafe { libc::splice(from, none, pipe, none, 1 << 20, libc::SPLICE_F_NONBLOCK) })
}

fn outcome(result: isize) -> io::Result<Option<usize>> {
    if result >= 0 {
        return Ok(Some(result as usize));
    }
    match io::Error::last_os_error() {
        err if matches!(err.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(None),
        err => Err(err),
    }
}

pub(crate) fn check(result: i32) -> io::Result<i32> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(result)
    }
}
