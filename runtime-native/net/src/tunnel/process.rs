//! The process that serves a TUN interface with boringtun, an implementation of WireGuard in user space.

use super::key::PrivateKey;
use super::sessions::{MAX_PEER_INDEX, Sessions, peer_index};
use super::user_space::inherited;
use super::{KEEPALIVE_SECONDS, PeerConfig, PresharedKey, PublicKey};
use boringtun::noise::handshake::parse_handshake_anon;
use boringtun::noise::rate_limiter::RateLimiter;
use boringtun::noise::{Packet, Tunn, TunnResult};
use boringtun::x25519;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::thread;
use std::time::Duration;

const BUFFER: usize = 65_536 + 64;
const TICK: Duration = Duration::from_millis(250);
/// Handshakes per second from which a sender must first prove its address.
const HANDSHAKE_LIMIT: u64 = 200;
const CONTROL_TIMEOUT: Duration = Duration::from_secs(10);

/// A node at the other end.
struct Peer {
    index: u32,
    /// The only address that it has inside the tunnel.
    address: Ipv4Addr,
    state: Mutex<PeerState>,
}

struct PeerState {
    sessions: Sessions,
    /// Where its last authentic packet came from.
    endpoint: SocketAddr,
}

#[derive(Default)]
struct Peers {
    by_key: BTreeMap<PublicKey, Arc<Peer>>,
    by_address: HashMap<Ipv4Addr, Arc<Peer>>,
    by_index: HashMap<u32, Arc<Peer>>,
    last_index: u32,
}

struct Device {
    private: x25519::StaticSecret,
    public: x25519::PublicKey,
    limiter: Arc<RateLimiter>,
    tun: File,
    udp: UdpSocket,
    peers: RwLock<Peers>,
}

/// Serves the tunnel until its interface is deleted. The arguments are the path of the private key and the numbers of three
/// inherited descriptors: control socket, TUN interface and UDP socket.
pub fn run(arguments: &[String]) -> io::Result<()> {
    let [key, control, tun, udp] = arguments else {
        return Err(io::Error::other("expected KEY CONTROL TUN UDP"));
    };
    let key = PrivateKey::load(Path::new(key)).map_err(io::Error::other)?;
    // SAFETY: the engine passes these for this process alone.
    let (control, tun, udp) = unsafe { (inherited(control)?, inherited(tun)?, inherited(udp)?) };
    let public = x25519::PublicKey::from(&key.0);
    let device = Arc::new(Device {
        private: key.0,
        public,
        limiter: Arc::new(RateLimiter::new(&public, HANDSHAKE_LIMIT)),
        tun: tun.into(),
        udp: udp.into(),
        peers: RwLock::default(),
    });
    let receiver = device.clone();
    thread::spawn(move || receiver.receive());
    let timers = device.clone();
    thread::spawn(move || timers.run_timers());
    let controlled = device.clone();
    let control = UnixListener::from(control);
    thread::spawn(move || controlled.serve_control(&control));
    device.send()
}

impl Device {
    fn find(&self, find: impl FnOnce(&Peers) -> Option<&Arc<Peer>>) -> Option<Arc<Peer>> {
        find(&self.peers.read().unwrap_or_else(PoisonError::into_inner)).cloned()
    }

    fn all_peers(&self) -> Vec<Arc<Peer>> {
        let peers = self.peers.read().unwrap_or_else(PoisonError::into_inner);
        peers.by_key.values().cloned().collect()
    }

    /// Encrypts packets of the interface, until it is deleted.
    fn send(&self) -> io::Result<()> {
        let (mut packet, mut out) = (vec![0u8; BUFFER], vec![0u8; BUFFER]);
        loop {
            let n = match (&self.tun).read(&mut packet) {
                Ok(n) => n,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                // The interface was deleted.
                Err(e) if matches!(e.raw_os_error(), Some(libc::EBADFD | libc::EFAULT)) => return Ok(()),
                Err(e) => return Err(e),
            };
            let Some(IpAddr::V4(to)) = Tunn::dst_address(&packet[..n]) else {
                continue;
            };
            if let Some(peer) = self.find(|peers| peers.by_address.get(&to)) {
                let mut state = peer.state();
                let PeerState { sessions, endpoint } = &mut *state;
                self.transmit(sessions.sender().encapsulate(&packet[..n], &mut out), *endpoint);
            }
        }
    }

    /// Sends what the protocol has produced. A lost packet is like one that the network has lost.
    fn transmit(&self, result: TunnResult, to: SocketAddr) {
        if let TunnResult::WriteToNetwork(bytes) = result {
            let _ = self.udp.send_to(bytes, to);
        }
    }

    fn receive(&self) {
        let (mut datagram, mut out) = (vec![0u8; BUFFER], vec![0u8; BUFFER]);
        loop {
            // Errors are those of earlier packets, such as an unreachable node.
            if let Ok((n, from)) = self.udp.recv_from(&mut datagram) {
                self.take(&datagram[..n], from, &mut out);
            }
        }
    }

    fn take(&self, datagram: &[u8], from: SocketAddr, out: &mut [u8]) {
        let packet = match self.limiter.verify_packet(Some(from.ip()), datagram, out) {
            Ok(packet) => packet,
            Err(refusal) => return self.transmit(refusal, from),
        };
        let by_index = |index| {
            (
                self.find(|peers| peers.by_index.get(&peer_index(index))),
                Some(index),
            )
        };
        let (peer, receiver_index) = match packet {
            Packet::HandshakeInit(init) => {
                let half = parse_handshake_anon(&self.private, &self.public, &init).ok();
                (
                    self.find(|peers| peers.by_key.get(&PublicKey(half?.peer_static_public))),
                    None,
                )
            }
            Packet::HandshakeResponse(p) => by_index(p.receiver_idx),
            Packet::PacketCookieReply(p) => by_index(p.receiver_idx),
            Packet::PacketData(p) => by_index(p.receiver_idx),
        };
        let Some(peer) = peer else { return };
        let mut state = peer.state();
        let tunnel = state.sessions.receiver(receiver_index);
        match tunnel.decapsulate(Some(from.ip()), datagram, out) {
            TunnResult::Err(_) => return,
            TunnResult::Done | TunnResult::WriteToTunnelV6(..) => {}
            TunnResult::WriteToTunnelV4(packet, source) => {
                if source == peer.address {
                    // Like a packet that the network has lost.
                    let _ = (&self.tun).write(packet);
                }
            }
            answer @ TunnResult::WriteToNetwork(_) => {
                self.transmit(answer, from);
                // Packets that have waited for the session.
                while let queued @ TunnResult::WriteToNetwork(_) = tunnel.decapsulate(None, &[], out) {
                    self.transmit(queued, from);
                }
            }
        }
        state.endpoint = from;
    }

    fn run_timers(&self) {
        let mut out = vec![0u8; BUFFER];
        for tick in 0u64.. {
            thread::sleep(TICK);
            if tick.is_multiple_of(4) {
                self.limiter.reset_count();
            }
            for peer in self.all_peers() {
                let mut state = peer.state();
                let PeerState { sessions, endpoint } = &mut *state;
                self.transmit(sessions.update_timers(&mut out), *endpoint);
            }
        }
    }

    fn serve_control(&self, listener: &UnixListener) {
        for stream in listener.incoming().flatten() {
            let answer = match self.configure(&stream) {
                Ok(()) => "ok\n".to_owned(),
                // Only a check whether this process runs.
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => continue,
                Err(e) => format!("{e}\n"),
            };
            // The client may have gone.
            let _ = (&stream).write_all(answer.as_bytes());
        }
    }

    /// Reads the wanted peers: one line of JSON.
    fn configure(&self, stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(CONTROL_TIMEOUT))?;
        let mut line = String::new();
        if BufReader::new(stream).read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (port, wanted) = serde_json::from_str(&line)?;
        self.replace_peers(wanted, port);
        let mut out = vec![0u8; BUFFER];
        for peer in self.all_peers() {
            let mut state = peer.state();
            self.transmit(state.sessions.connect(&mut out), state.endpoint);
        }
        Ok(())
    }

    /// Keeps the sessions of known peers.
    fn replace_peers(&self, wanted: Vec<(PublicKey, PeerConfig)>, port: u16) {
        let mut peers = self.peers.write().unwrap_or_else(PoisonError::into_inner);
        let old = std::mem::take(&mut *peers);
        peers.last_index = old.last_index;
        for (key, config) in wanted {
            let create = |index| self.tunnel(key, config.preshared_key, index);
            let peer = match old.by_key.get(&key).filter(|peer| peer.address == config.address) {
                Some(peer) => {
                    peer.state().sessions.set_key(config.preshared_key, create);
                    peer.clone()
                }
                None => {
                    peers.last_index = (peers.last_index + 1) & MAX_PEER_INDEX;
                    let state = PeerState {
                        sessions: Sessions::new(peers.last_index, config.preshared_key, create),
                        endpoint: SocketAddr::new(config.address.into(), port),
                    };
                    Arc::new(Peer {
                        index: peers.last_index,
                        address: config.address,
                        state: Mutex::new(state),
                    })
                }
            };
            peers.by_key.insert(key, peer.clone());
            peers.by_address.insert(peer.address, peer.clone());
            peers.by_index.insert(peer.index, peer);
        }
    }

    fn tunnel(&self, key: PublicKey, preshared_key: PresharedKey, index: u32) -> Tunn {
        Tunn::new(
            self.private.clone(),
            key.0.into(),
            Some(preshared_key.0),
            Some(KEEPALIVE_SECONDS),
            index,
            Some(self.limiter.clone()),
        )
    }
}

impl Peer {
    fn state(&self) -> MutexGuard<'_, PeerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
