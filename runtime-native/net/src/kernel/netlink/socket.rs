//! A blocking netlink socket. It belongs to the namespace it was opened in, whichever thread uses it.

use super::message::{HEADER, Message, split};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const SIOCETHTOOL: libc::Ioctl = 0x8946;
const ETHTOOL_GLINK: u32 = 10;
/// Large enough for a full table of several ten thousand elements in one batch.
const BUFFER: libc::c_int = 32 << 20;

pub(crate) struct Socket {
    fd: OwnedFd,
    sequence: u32,
}

impl Socket {
    /// Opens a socket of `protocol` (NETLINK_ROUTE, NETLINK_NETFILTER) in the calling thread's namespace.
    pub(crate) fn open(protocol: libc::c_int) -> io::Result<Self> {
        // SAFETY: plain system calls; the descriptor is owned at once.
        unsafe {
            let raw = libc::socket(libc::AF_NETLINK, libc::SOCK_RAW | libc::SOCK_CLOEXEC, protocol);
            if raw < 0 {
                return Err(io::Error::last_os_error());
            }
            let fd = OwnedFd::from_raw_fd(raw);
            for option in [libc::SO_SNDBUFFORCE, libc::SO_RCVBUFFORCE] {
                let size = BUFFER;
                libc::setsockopt(
                    raw,
                    libc::SOL_SOCKET,
                    option,
                    (&raw const size).cast(),
                    size_of::<libc::c_int>() as libc::socklen_t,
                );
            }
            let on: libc::c_int = 1;
            libc::setsockopt(
                raw,
                libc::SOL_NETLINK,
                libc::NETLINK_CAP_ACK,
                (&raw const on).cast(),
                size_of::<libc::c_int>() as libc::socklen_t,
            );
            let timeout = libc::timeval {
                tv_sec: 30,
                tv_usec: 0,
            };
            libc::setsockopt(
                raw,
                libc::SOL_SOCKET,
                libc::SO_RCVTIMEO,
                (&raw const timeout).cast(),
                size_of::<libc::timeval>() as libc::socklen_t,
            );
            Ok(Self { fd, sequence: 1 })
        }
    }

    pub(crate) fn next_sequence(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1).max(1);
        self.sequence
    }

    /// The index of a link in the socket's namespace. Cheaper than a netlink request, because the kernel does not
    /// describe the link.
    pub(crate) fn index(&self, name: &str) -> io::Result<u32> {
        let mut request = link_request(name)?;
        // SAFETY: the request outlives the call, which fills in the index.
        unsafe {
            match libc::ioctl(self.fd.as_raw_fd(), libc::SIOCGIFINDEX, &mut request) {
                0 => Ok(request.ifr_ifru.ifru_ifindex as u32),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }

    /// Queries whether a link has a carrier. As a side effect the kernel completes pending link events before it
    /// returns.
    pub(crate) fn wait_for_carrier(&self, name: &str) -> io::Result<()> {
        let mut value = [ETHTOOL_GLINK, 0];
        let mut request = link_request(name)?;
        request.ifr_ifru.ifru_data = value.as_mut_ptr().cast();
        // SAFETY: both outlive the call, which fills in the answer.
        match unsafe { libc::ioctl(self.fd.as_raw_fd(), SIOCETHTOOL, &mut request) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// The socket's netlink port id.
    pub(crate) fn port_id(&self) -> io::Result<u32> {
        // SAFETY: all zero is a valid address, which the call fills in.
        unsafe {
            let mut address: libc::sockaddr_nl = std::mem::zeroed();
            let mut length = size_of::<libc::sockaddr_nl>() as libc::socklen_t;
            match libc::getsockname(self.fd.as_raw_fd(), (&raw mut address).cast(), &mut length) {
                0 => Ok(address.nl_pid),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }

    /// Subscribes to a multicast group, at most 32. The socket must be bound.
    pub(crate) fn subscribe(&self, group: u32) -> io::Result<()> {
        // SAFETY: all zero is a valid address; it outlives the call.
        let bound = unsafe {
            let mut address: libc::sockaddr_nl = std::mem::zeroed();
            address.nl_family = libc::AF_NETLINK as libc::sa_family_t;
            address.nl_groups = 1 << (group - 1);
            let length = size_of::<libc::sockaddr_nl>() as libc::socklen_t;
            libc::bind(self.fd.as_raw_fd(), (&raw const address).cast(), length)
        };
        if bound < 0 {
            Err(io::Error::last_os_error())
        } else {
            Ok(())
        }
    }

    /// Reads the next notification, if any: the port id of the socket that caused it (0: notifications were lost).
    pub(crate) fn next_author(&self) -> io::Result<Option<u32>> {
        let mut header = [0u8; HEADER];
        match self.receive(&mut header, libc::MSG_DONTWAIT) {
            Ok(_) => Ok(Some(u32::from_ne_bytes([
                header[12], header[13], header[14], header[15],
            ]))),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(e) if e.raw_os_error() == Some(libc::ENOBUFS) => Ok(Some(0)),
            Err(e) => Err(e),
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        // SAFETY: the buffer outlives the call.
        let sent = unsafe { libc::send(self.fd.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), 0) };
        if sent < 0 {
            Err(io::Error::last_os_error())
        } else {
            Ok(())
        }
    }

    fn receive(&self, buffer: &mut [u8], flags: libc::c_int) -> io::Result<usize> {
        loop {
            // SAFETY: the buffer outlives the call.
            let n = unsafe {
                libc::recv(
                    self.fd.as_raw_fd(),
                    buffer.as_mut_ptr().cast(),
                    buffer.len(),
                    flags,
                )
            };
            if n >= 0 {
                return Ok(n as usize);
            }
            let error = io::Error::last_os_error();
            if error.kind() != io::ErrorKind::Interrupted {
                return Err(error);
            }
        }
    }

    /// Sends one request and waits for its acknowledgement.
    pub(crate) fn request(&mut self, mut message: Message) -> io::Result<()> {
        let sequence = self.next_sequence();
        message.set_sequence(sequence);
        message.or_flags(libc::NLM_F_REQUEST | libc::NLM_F_ACK);
        self.send(message.bytes())?;
        let mut buffer = vec![0u8; 8192];
        loop {
            let n = self.receive(&mut buffer, 0)?;
            for (kind, seq, payload) in split(&buffer[..n]) {
                if seq == sequence && kind == NLMSG_ERROR {
                    return error_of(payload);
                }
            }
        }
    }

    /// Sends one request and returns the payloads of its answer (a dump, or a single object).
    pub(crate) fn query(&mut self, message: Message, dump: bool) -> io::Result<Vec<(u16, Vec<u8>)>> {
        let mut found = Vec::new();
        self.query_each(message, dump, |kind, payload| {
            found.push((kind, payload.to_vec()))
        })?;
        Ok(found)
    }

    /// The same, one payload at a time.
    pub(crate) fn query_each(
        &mut self,
        mut message: Message,
        dump: bool,
        mut each: impl FnMut(u16, &[u8]),
    ) -> io::Result<()> {
        let sequence = self.next_sequence();
        message.set_sequence(sequence);
        message.or_flags(libc::NLM_F_REQUEST | if dump { libc::NLM_F_DUMP } else { libc::NLM_F_ACK });
        self.send(message.bytes())?;
        let mut buffer = vec![0u8; 64 << 10];
        loop {
            let n = self.receive(&mut buffer, 0)?;
            for (kind, seq, payload) in split(&buffer[..n]) {
                match kind {
                    _ if seq != sequence => {}
                    NLMSG_ERROR => return error_of(payload),
                    NLMSG_DONE => return Ok(()),
                    _ => each(kind, payload),
                }
            }
        }
    }

    /// Sends a prepared batch whose last message (`last`) asks for an acknowledgement. The kernel works
    /// through it inside the call, so that every answer is already queued afterwards.
    pub(crate) fn batch(&mut self, bytes: &[u8], last: u32) -> io::Result<()> {
        self.send(bytes)?;
        let mut buffer = vec![0u8; 64 << 10];
        let (mut failure, mut acknowledged) = (None, false);
        loop {
            match self.receive(&mut buffer, libc::MSG_DONTWAIT) {
                Ok(n) => {
                    for (kind, seq, payload) in split(&buffer[..n]) {
                        if kind != NLMSG_ERROR {
                            continue;
                        }
                        match error_of(payload) {
                            Err(e) if failure.is_none() => failure = Some(e),
                            Err(_) => {}
                            Ok(()) => acknowledged |= seq == last,
                        }
                    }
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
                Err(e) => return Err(e),
            }
        }
        match (failure, acknowledged) {
            (Some(e), _) => Err(e),
            (None, true) => Ok(()),
            (None, false) => Err(io::Error::from_raw_os_error(libc::EPROTO)),
        }
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

fn link_request(name: &str) -> io::Result<libc::ifreq> {
    // SAFETY: all zero is a valid request.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    if name.len() >= request.ifr_name.len() {
        return Err(io::Error::from_raw_os_error(libc::ENODEV));
    }
    for (to, from) in request.ifr_name.iter_mut().zip(name.bytes()) {
        *to = from as libc::c_char;
    }
    Ok(request)
}

fn error_of(payload: &[u8]) -> io::Result<()> {
    let code = payload
        .get(..4)
        .and_then(|b| b.try_into().ok())
        .map_or(0, i32::from_ne_bytes);
    if code == 0 {
        Ok(())
    } else {
        Err(io::Error::from_raw_os_error(-code))
    }
}
