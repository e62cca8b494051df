//! WireGuard for kernels without it: a process that outlives this one and serves a TUN interface.

use super::{INTERFACE, Peers, key_file};
use crate::kernel::netns::Netns;
use crate::types::error::{Context, Error, Kind, Result};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const TUN: &str = "/dev/net/tun";
const TIMEOUT: Duration = Duration::from_secs(10);

/// Whether this node can make TUN interfaces.
pub(super) fn is_supported() -> bool {
    open_device().is_ok()
}

/// The process that serves the tunnel, by its control socket.
pub(super) struct UserSpaceWireguard {
    control: PathBuf,
}

impl UserSpaceWireguard {
    /// Starts the process. Its TUN interface is in `netns`; it sends encrypted packets from the host's namespace.
    pub(super) fn start(program: &Path, dir: &Path, host: &Netns, netns: &Netns, port: u16) -> Result<Self> {
        let tun = netns.run(make_tun)?.map_err(|e| match e.kind() {
            io::ErrorKind::NotFound => Error::new(
                Kind::Unsupported,
                format!(
                    "this node cannot encrypt networks: its kernel has no WireGuard, and {TUN} is missing"
                ),
            ),
            _ => Error::system(format!("make a TUN interface with {TUN}"), e),
        })?;
        let udp = host
            .run(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)))?
            .context(|| format!("open UDP port {port} for encrypted networks"))?;
        let control = control_socket(dir);
        creel_failure::remove_leftover(&control);
        let listener = UnixListener::bind(&control).context(|| format!("listen on {}", control.display()))?;
        spawn(program, dir, [listener.into(), tun, udp.into()])
            .context(|| format!("start {}", program.display()))?;
        Ok(Self { control })
    }

    /// The process that an earlier engine started, if it still runs.
    pub(super) fn open(dir: &Path) -> Option<Self> {
        let control = control_socket(dir);
        UnixStream::connect(&control).ok()?;
        Some(Self { control })
    }

    pub(super) fn set_peers(&self, peers: &Peers, port: u16) -> Result<()> {
        self.request(peers, port)
            .context(|| "set the peers of the encrypted tunnel".into())
    }

    fn request(&self, peers: &Peers, port: u16) -> io::Result<()> {
        let mut stream = UnixStream::connect(&self.control)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let peers: Vec<_> = peers.iter().collect();
        let mut text = serde_json::to_vec(&(port, peers))?;
        text.push(b'\n');
        stream.write_all(&text)?;
        let mut answer = String::new();
        BufReader::new(stream).read_line(&mut answer)?;
        match answer.trim() {
            "ok" => Ok(()),
            "" => Err(io::ErrorKind::UnexpectedEof.into()),
            error => Err(io::Error::other(error.to_owned())),
        }
    }
}

fn control_socket(dir: &Path) -> PathBuf {
    dir.join("control.sock")
}

fn spawn(program: &Path, dir: &Path, inherited: [OwnedFd; 3]) -> io::Result<()> {
    let numbers: [RawFd; 3] = inherited.each_ref().map(|fd| fd.as_raw_fd());
    let mut command = Command::new(program);
    command
        .arg0("creel-tunnel")
        .arg("tunnel")
        .arg(key_file(dir))
        .args(numbers.map(|fd| fd.to_string()))
        .current_dir("/")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    // SAFETY: only calls fcntl, which is async-signal-safe.
    unsafe {
        command.pre_exec(move || {
            for fd in numbers {
                if libc::fcntl(fd, libc::F_SETFD, 0) < 0 {
                    return Err(io::Error::last_os_error());
                }
            }
            Ok(())
        });
    }
    let mut child = command.spawn()?;
    std::thread::spawn(move || child.wait());
    Ok(())
}

fn open_device() -> io::Result<File> {
    File::options().read(true).write(true).open(TUN)
}

/// Makes the interface in the calling thread's namespace. It exists as long as the descriptor is open.
fn make_tun() -> io::Result<OwnedFd> {
    let device = open_device()?;
    // SAFETY: all zero is a valid request, which outlives the call.
    unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        for (to, from) in request.ifr_name.iter_mut().zip(INTERFACE.bytes()) {
            *to = from as libc::c_char;
        }
        request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
        if libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &mut request) < 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(device.into())
}

/// Takes over a descriptor that was inherited by its number.
///
/// # Safety
/// The number must be that of an open descriptor which nothing else owns.
pub(super) unsafe fn inherited(number: &str) -> io::Result<OwnedFd> {
    let number: RawFd = number
        .parse()
        .map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
    // SAFETY: as promised by the caller.
    unsafe {
        if libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(OwnedFd::from_raw_fd(number))
    }
}
