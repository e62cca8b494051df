//! Finds the nodes that do not answer, long before the managers miss their heartbeats. Each node's kernel answers ICMP echo
//! requests at its address on the ingress network, whatever its programs do. The packets take the path of the containers'
//! packets, so this needs no other open port.

use crate::ingress::probe_listener::{ECHO_REQUEST, ProbeListener};
use crate::ingress::routes::PROBE_ADDRESS;
use crate::kernel::background::BackgroundThread;
use crate::kernel::netns::Netns;
use crate::types::error::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// Between two rounds of requests.
const INTERVAL: Duration = Duration::from_millis(400);
/// So many requests in a row without an answer mean that a node does not answer.
const MISSED: u32 = 3;
/// So many nodes have their turn in a round, so that a node's load does not grow with the cluster.
const TURNS: usize = 8;

/// The sizes of IP packets that [`try_paths`] sends, beside the MTU.
const SIZES: [u32; 10] = [SMALLEST, 576, 1000, 1200, 1250, 1300, 1350, 1400, 1450, 4000];
/// An IP header and an ICMP header.
const SMALLEST: u32 = 28;
const ATTEMPTS: usize = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

const ECHO_REPLY: u8 = 0;
const ICMP_FILTER: libc::c_int = 1;

/// The nodes' addresses on the ingress network.
pub(crate) struct NodeAddresses {
    pub(crate) own: Option<IpAddr>,
    pub(crate) others: BTreeSet<Ipv4Addr>,
}

/// Sends requests from `netns` to the other nodes that `nodes` returns. Calls `changed` with those that do not answer
/// whenever they change, and again after an error. A node that has never answered is not one of them: a firewall may
/// drop the requests.
pub(crate) fn start(
    netns: &Netns,
    nodes: impl Fn() -> NodeAddresses + Send + 'static,
    changed: impl Fn(&BTreeSet<Ipv4Addr>) -> Result<()> + Send + 'static,
) -> Result<BackgroundThread> {
    let what = || "probe the other nodes".to_owned();
    let socket = netns.run(|| open_icmp_socket(ECHO_REPLY))?.context(what)?;
    let (stop, stopped) = channel();
    BackgroundThread::spawn("creel-probe", stop, move || {
        run(&socket, &stopped, nodes, changed)
    })
    .context(what)
}

/// An identifier for echo requests. With one that was used lately, conntrack would give them the node's ingress address of
/// that time, also after the node has left and joined again.
pub(super) fn new_id() -> u16 {
    static COUNT: AtomicU16 = AtomicU16::new(0);
    (std::process::id() as u16).wrapping_add(COUNT.fetch_add(1, Ordering::Relaxed))
}

#[derive(Default)]
struct Node {
    has_answered: bool,
    /// Requests since the last answer.
    missed: u32,
    /// The round of its last turn.
    turn: u64,
}

/// The nodes to ask in a round: those whose last turn is longest ago, and those that have stopped answering.
fn nodes_to_ask(probed: &mut BTreeMap<Ipv4Addr, Node>, round: u64) -> Vec<Ipv4Addr> {
    let mut nodes: Vec<_> = probed.iter_mut().collect();
    nodes.sort_by_key(|(_, node)| node.turn);
    for (_, node) in nodes.iter_mut().take(TURNS) {
        node.turn = round;
    }
    nodes.retain(|(_, node)| node.turn == round || node.has_answered && node.missed > 0);
    nodes.into_iter().map(|(address, _)| *address).collect()
}

fn run(
    socket: &UdpSocket,
    stopped: &Receiver<()>,
    nodes: impl Fn() -> NodeAddresses,
    changed: impl Fn(&BTreeSet<Ipv4Addr>) -> Result<()>,
) {
    let (mut id, mut source) = (new_id(), None);
    let mut probed: BTreeMap<Ipv4Addr, Node> = BTreeMap::new();
    let mut silent = BTreeSet::new();
    for round in 1.. {
        if stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        // All answers are read first: this thread may have waited long for the processor.
        while let Some((address, _)) = next_answer(socket, id) {
            if let Some(node) = probed.get_mut(&address) {
                (node.has_answered, node.missed) = (true, 0);
            }
        }
        let NodeAddresses { own, others } = nodes();
        if own != source {
            (id, source) = (new_id(), own);
            probed.clear();
        }
        probed.retain(|address, _| others.contains(address));
        let is_silent = |node: &Node| node.has_answered && node.missed >= MISSED;
        let current = probed.iter().filter(|(_, node)| is_silent(node));
        let current: BTreeSet<_> = current.map(|(address, _)| *address).collect();
        if current != silent {
            match changed(&current) {
                Ok(()) => silent = current,
                Err(error) => {
                    tracing::warn!(%error, "cannot update the load balancers after nodes have stopped answering, or answer again; retrying")
                }
            }
        }
        if !others.is_empty() {
            bind(socket);
        }
        for address in others {
            probed.entry(address).or_default();
        }
        for address in nodes_to_ask(&mut probed, round) {
            let node = probed.entry(address).or_default();
            node.missed = node.missed.saturating_add(1);
            // A request that cannot be sent is not answered either.
            let _ = socket.send_to(&request(id, node.missed as u16, SMALLEST), (address, 0));
        }
    }
}

/// The way to another node and back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodePath {
    /// That node's data-path address.
    pub node: Ipv4Addr,
    /// The size of the largest packets that containers send.
    pub mtu: u32,
    /// The largest of the tried sizes that came back; 0: none.
    pub passed: u32,
    /// The continuous probe has missed its answers in the last seconds.
    pub was_silent: bool,
    /// It has not answered at once, but its own requests arrive here.
    pub is_heard: bool,
    /// This is the path through the tunnel of encrypted networks.
    pub is_encrypted: bool,
}

/// What the packets of [`try_paths`] travel on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// The ingress network, with the index of the node's interface there, if it exists.
    Ingress(Option<u32>),
    Tunnel,
}

/// Tries the paths from `netns` to `nodes`: their addresses on that way, each with the data-path address.
pub(crate) fn try_paths(
    netns: &Netns,
    way: Way,
    nodes: &BTreeMap<Ipv4Addr, Ipv4Addr>,
    mtu: u32,
) -> Result<Vec<NodePath>> {
    let what = || "try the paths to other nodes".to_owned();
    let socket = netns.run(|| open_icmp_socket(ECHO_REPLY))?.context(what)?;
    if way != Way::Tunnel {
        bind(&socket);
    }
    let id = new_id();
    let path = |node: &Ipv4Addr| NodePath {
        node: *node,
        mtu,
        passed: 0,
        was_silent: false,
        is_heard: false,
        is_encrypted: way == Way::Tunnel,
    };
    let mut paths: BTreeMap<_, _> = nodes
        .iter()
        .map(|(address, node)| (*address, path(node)))
        .collect();
    let read = |paths: &mut BTreeMap<Ipv4Addr, NodePath>| {
        while let Some((address, size)) = next_answer(&socket, id) {
            paths
                .entry(address)
                .and_modify(|path| path.passed = path.passed.max(size.into()));
        }
    };
    let mut listener = None;
    for attempt in 0..ATTEMPTS {
        if let Way::Ingress(Some(index)) = way
            && attempt == 1
            && paths.values().any(|path| path.passed == 0)
        {
            // A kernel may have no packet sockets. Then nobody is heard.
            listener = netns.run(|| ProbeListener::open_here(index))?.ok();
        }
        for address in nodes.keys() {
            let sizes = SIZES.into_iter().filter(|size| *size < mtu).chain([mtu]);
            for size in sizes.filter(|size| *size > paths[address].passed) {
                let _ = socket.send_to(&request(id, size as u16, size), (*address, 0));
            }
            read(&mut paths);
        }
        let end = Instant::now() + ATTEMPT_TIMEOUT;
        while Instant::now() < end && paths.values().any(|path| path.passed < mtu) {
            std::thread::sleep(Duration::from_millis(5));
            read(&mut paths);
            for sender in listener.iter_mut().flat_map(ProbeListener::senders) {
                paths.entry(sender).and_modify(|path| path.is_heard = true);
            }
        }
    }
    Ok(paths.into_values().collect())
}

/// Gives the socket the source that is routed to the ingress network. This fails only while the loopback interface is down.
pub(super) fn bind(socket: &UdpSocket) {
    let name = libc::sockaddr_in {
        sin_family: libc::AF_INET as libc::sa_family_t,
        sin_port: 0,
        sin_addr: libc::in_addr {
            s_addr: u32::from_ne_bytes(PROBE_ADDRESS.octets()),
        },
        sin_zero: [0; 8],
    };
    // SAFETY: an address and its size.
    unsafe {
        libc::bind(
            socket.as_raw_fd(),
            (&raw const name).cast(),
            size_of_val(&name) as libc::socklen_t,
        )
    };
}

/// A socket for ICMP that only receives messages of this type. Its packets have no ports, but otherwise it is used like a
/// socket for UDP.
pub(super) fn open_icmp_socket(kind: u8) -> io::Result<UdpSocket> {
    let unwanted: u32 = !(1 << kind);
    // SAFETY: plain system calls; the descriptor is owned at once, and the option outlives the call.
    unsafe {
        let flags = libc::SOCK_RAW | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
        let raw = libc::socket(libc::AF_INET, flags, libc::IPPROTO_ICMP);
        if raw < 0 {
            return Err(io::Error::last_os_error());
        }
        let socket = OwnedFd::from_raw_fd(raw);
        let size = size_of::<u32>() as libc::socklen_t;
        let option = (&raw const unwanted).cast();
        match libc::setsockopt(socket.as_raw_fd(), libc::SOL_RAW, ICMP_FILTER, option, size) {
            0 => Ok(socket.into()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// An echo request that is padded with zeros until the IP packet has this size.
fn request(id: u16, sequence: u16, size: u32) -> Vec<u8> {
    echo_request(id, sequence, &vec![0; size.saturating_sub(SMALLEST) as usize])
}

/// Type, code, checksum, identifier, sequence number and payload.
pub(super) fn echo_request(id: u16, sequence: u16, payload: &[u8]) -> Vec<u8> {
    let mut packet = [
        &[ECHO_REQUEST, 0, 0, 0][..],
        &id.to_be_bytes(),
        &sequence.to_be_bytes(),
        payload,
    ]
    .concat();
    let word = |pair: &[u8]| u32::from(u16::from_be_bytes([pair[0], *pair.get(1).unwrap_or(&0)]));
    let mut sum: u32 = packet.chunks(2).map(word).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    packet[2..4].copy_from_slice(&(!(sum as u16)).to_be_bytes());
    packet
}

/// The sender and sequence number of the next answer to a request with this identifier; none if there are no more.
fn next_answer(socket: &UdpSocket, id: u16) -> Option<(Ipv4Addr, u16)> {
    let mut packet = [0; 128];
    loop {
        let (length, from) = match socket.recv_from(&mut packet) {
            Ok(received) => received,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return None,
            // An error that the kernel reports for an earlier request.
            Err(_) => continue,
        };
        // The packet begins with its IP header, whose length in words is in the first byte.
        let header = usize::from(packet[0] & 0xf) * 4;
        let answered = packet[..length].get(header + 4..header + 8);
        if let (Some(answered), IpAddr::V4(address)) = (answered, from.ip())
            && answered[..2] == id.to_be_bytes()
        {
            return Some((address, u16::from_be_bytes([answered[2], answered[3]])));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(count: u8) -> BTreeMap<Ipv4Addr, Node> {
        let node = |i| (Ipv4Addr::new(10, 0, 0, i), Node::default());
        (1..=count).map(node).collect()
    }

    #[test]
    fn every_round_probes_all_nodes_of_a_small_cluster() {
        let mut probed = cluster(TURNS as u8);
        assert!((1..5).all(|round| nodes_to_ask(&mut probed, round).len() == TURNS));
    }

    #[test]
    fn large_cluster_is_probed_in_rotation_and_an_unresponsive_node_every_round() {
        let mut probed = cluster(49);
        let silent = Ipv4Addr::new(10, 0, 0, 30);
        let node = probed.entry(silent).or_default();
        (node.has_answered, node.missed) = (true, 1);
        let rounds: Vec<_> = (1..=30).map(|round| nodes_to_ask(&mut probed, round)).collect();
        for asked in &rounds {
            assert!(asked.len() <= TURNS + 1 && asked.contains(&silent), "{asked:?}");
        }
        for seven in rounds.windows(7) {
            assert_eq!(seven.iter().flatten().collect::<BTreeSet<_>>().len(), 49);
        }
    }
}
