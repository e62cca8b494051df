//! Hears the probes of other nodes as they arrive on the ingress network, before the host's firewall. It tells a firewall that
//! drops pings from a path that is broken.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, FromRawFd};

pub(crate) const ECHO_REQUEST: u8 = 8;

const IP_HEADER: usize = 20;

/// Every packet of the interface passes its filter, so it is open only while answers are missing.
pub(crate) struct ProbeListener(File);

impl ProbeListener {
    /// Listens on an interface of the calling thread's namespace.
    pub(crate) fn open_here(index: u32) -> io::Result<Self> {
        let step = |code: u32, k: u32, jf: u8| libc::sock_filter {
            code: code as u16,
            jt: 0,
            jf,
            k,
        };
        let byte_at = |offset: usize| step(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, offset as u32, 0);
        let unless_skip = |value: u32, steps| step(libc::BPF_JMP | libc::BPF_JEQ, value, steps);
        let mut echo_requests = [
            byte_at(9),
            unless_skip(libc::IPPROTO_ICMP as u32, 3),
            byte_at(IP_HEADER),
            unless_skip(ECHO_REQUEST.into(), 1),
            step(libc::BPF_RET, IP_HEADER as u32, 0),
            step(libc::BPF_RET, 0, 0),
        ];
        let filter = libc::sock_fprog {
            len: echo_requests.len() as u16,
            filter: echo_requests.as_mut_ptr(),
        };
        let checked = |result: libc::c_int| match result {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(result),
        };
        // SAFETY: plain system calls; the descriptor is owned at once, and the filter and the address outlive the calls.
        unsafe {
            let flags = libc::SOCK_DGRAM | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
            let socket = File::from_raw_fd(checked(libc::socket(libc::AF_PACKET, flags, 0))?);
            checked(libc::setsockopt(
                socket.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_ATTACH_FILTER,
                (&raw const filter).cast(),
                size_of_val(&filter) as libc::socklen_t,
            ))?;
            let name = libc::sockaddr_ll {
                sll_family: libc::AF_PACKET as u16,
                sll_protocol: (libc::ETH_P_IP as u16).to_be(),
                sll_ifindex: index as i32,
                ..std::mem::zeroed()
            };
            let size = size_of_val(&name) as libc::socklen_t;
            checked(libc::bind(socket.as_raw_fd(), (&raw const name).cast(), size))?;
            Ok(Self(socket))
        }
    }

    /// The senders of the requests that have arrived since the last call.
    pub(crate) fn senders(&mut self) -> BTreeSet<Ipv4Addr> {
        /// A container may send requests faster than they are read.
        const AT_ONCE: usize = 1000;
        let next = || {
            let mut header = [0; IP_HEADER];
            let is_whole = self.0.read(&mut header).is_ok_and(|length| length == IP_HEADER);
            is_whole.then(|| Ipv4Addr::new(header[12], header[13], header[14], header[15]))
        };
        std::iter::from_fn(next).take(AT_ONCE).collect()
    }
}
