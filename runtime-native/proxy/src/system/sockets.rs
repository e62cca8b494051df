//! The listening sockets, and how they pass from one process to its successor.

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use socket2::{Domain, Socket, Type};
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::{AsFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The only byte that a successor sends on the control socket.
pub const HANDOVER: u8 = b'S';
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
const BACKLOG: i32 = 4096;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Http,
    Https,
    /// For the proxies of the other nodes.
    Peers,
}

#[derive(Clone, Serialize)]
pub struct Port {
    port: u16,
    /// Why it is not open; empty if it is.
    error: String,
}

pub struct Sockets {
    pub listeners: Vec<(Role, TcpListener)>,
    pub ports: Vec<Port>,
}

impl Sockets {
    /// Takes the predecessor's sockets, and opens the others. A port that another program has is left to it.
    pub fn open(wanted: &[(Role, u16)], predecessor: Option<&Path>) -> Self {
        let mut inherited = predecessor
            .map_or(Ok(Vec::new()), receive)
            .unwrap_or_else(|error| {
                eprintln!("creel-proxy: the running proxy has not handed over its sockets: {error}");
                Vec::new()
            });
        let (mut listeners, mut ports) = (Vec::new(), Vec::new());
        for &(role, port) in wanted {
            let has_port = |listener: &TcpListener| listener.local_addr().is_ok_and(|own| own.port() == port);
            let opened = match inherited.iter().position(has_port) {
                Some(index) => Ok(inherited.swap_remove(index)),
                None => listen(port),
            };
            let error = opened.as_ref().err().map(ToString::to_string).unwrap_or_default();
            ports.push(Port { port, error });
            listeners.extend(opened.map(|listener| (role, listener)));
        }
        Self { listeners, ports }
    }

    /// Sends all sockets to a successor. Both processes accept connections until this one is retired.
    pub fn send(&self, successor: impl AsFd) -> io::Result<()> {
        let files: Vec<_> = self.listeners.iter().map(|(_, socket)| socket.as_fd()).collect();
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        sendmsg(
            successor,
            &[IoSlice::new(&[HANDOVER])],
            &mut control,
            SendFlags::NOSIGNAL,
        )?;
        Ok(())
    }
}

fn receive(predecessor: &Path) -> io::Result<Vec<TcpListener>> {
    let mut stream = UnixStream::connect(predecessor)?;
    stream.set_read_timeout(Some(HANDOVER_TIMEOUT))?;
    stream.write_all(&[HANDOVER])?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(
        &stream,
        &mut [IoSliceMut::new(&mut [0])],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let mut listeners = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(files) = message {
            listeners.extend(files.map(TcpListener::from));
        }
    }
    Ok(listeners)
}

/// A phone may have no network for a while: with `tune`'s times, its quiet connection is kept for 150 s.
const CLIENT_PROBES: u32 = 12;

/// Listens on all addresses of both versions of IP, or of IPv4 if the kernel has no other.
fn listen(port: u16) -> io::Result<TcpListener> {
    let (socket, address) = match Socket::new(Domain::IPV6, Type::STREAM, None) {
        Ok(socket) => {
            socket.set_only_v6(false)?;
            (socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
        Err(_) => (
            Socket::new(Domain::IPV4, Type::STREAM, None)?,
            SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)),
        ),
    };
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    tune(&socket)?;
    socket.set_tcp_keepalive(&socket2::TcpKeepalive::new().with_retries(CLIENT_PROBES))?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Whether the next bytes are these, which have to be at most 16. None of them is taken.
pub async fn begins_with(stream: &tokio::net::TcpStream, expected: &[u8]) -> io::Result<bool> {
    let (mut space, mut pause) = ([0; 16], Duration::from_millis(2));
    loop {
        let length = stream.peek(&mut space[..expected.len()]).await?;
        let fits = length > 0 && expected.starts_with(&space[..length]);
        if !fits || length == expected.len() {
            return Ok(fits);
        }
        // the socket stays readable, so nothing tells that more has come
        tokio::time::sleep(pause).await;
        pause = (2 * pause).min(Duration::from_secs(1));
    }
}

/// How many bytes the other side has confirmed; 0 if the kernel does not tell.
pub fn bytes_acknowledged(socket: RawFd) -> u64 {
    tcp_info(socket)[15]
}

/// Whether the kernel holds bytes for which the other side has no room yet.
pub fn has_unsent(socket: RawFd) -> bool {
    tcp_info(socket)[18].to_ne_bytes()[..4] != [0; 4]
}

/// Whether the other side has closed or is lost, even if some of its bytes are unread.
pub fn has_ended(socket: RawFd) -> bool {
    const ESTABLISHED: u8 = 1;
    tcp_info(socket)[0].to_ne_bytes()[0] > ESTABLISHED
}

/// Chooses whether closing the socket, also by the end of the process, resets its connection.
pub fn reset_on_close(socket: RawFd, resets: bool) {
    let linger = libc::linger {
        l_onoff: resets.into(),
        l_linger: 0,
    };
    let length = size_of_val(&linger) as libc::socklen_t;
    // SAFETY: the kernel reads `length` bytes.
    unsafe {
        libc::setsockopt(
            socket,
            libc::SOL_SOCKET,
            libc::SO_LINGER,
            (&raw const linger).cast(),
            length,
        )
    };
}

/// `struct tcp_info` up to `tcpi_notsent_bytes`, which the crate libc lacks.
fn tcp_info(socket: RawFd) -> [u64; 19] {
    let mut info = [0u64; 19];
    let mut length = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes.
    unsafe {
        libc::getsockopt(
            socket,
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &mut length,
        )
    };
    info
}

/// Finds peers that are gone. Accepted sockets inherit these options.
pub fn tune(socket: &Socket) -> io::Result<()> {
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(Duration::from_secs(30))
        .with_interval(Duration::from_secs(10));
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(&keepalive.with_retries(3))
}
