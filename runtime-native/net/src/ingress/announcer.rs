//! Sends and receives [announcements](crate::types::announcement) as the payload of pings on the ingress network. So they reach
//! exactly the nodes that the leader considers reachable, and need no other open port.

use crate::ingress::node_probe::{bind, echo_request, new_id, open_icmp_socket};
use crate::ingress::probe_listener::ECHO_REQUEST;
use crate::kernel::background::BackgroundThread;
use crate::kernel::netns::Netns;
use crate::types::announcement::{Announcement, Sealed};
use crate::types::error::{Context, Result};
use creel_failure::OrWarn;
use std::net::UdpSocket;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(200);
/// Announcements are not acknowledged, so they are repeated.
const REPEAT_AFTER: Duration = Duration::from_secs(1);
/// The replies to more could fill the receive buffer of the node probe.
const SENT_PER_ROUND: usize = 8;
/// A container may send pings faster than they are read.
const READ_PER_ROUND: usize = 1000;
const ICMP_HEADER: usize = 8;

/// Keeps sending what `outgoing` returns from `netns`, and calls `received` with each announcement that arrives.
pub(crate) fn start(
    netns: &Netns,
    outgoing: impl Fn() -> Vec<Announcement> + Send + 'static,
    received: impl Fn(&Sealed) -> Result<()> + Send + 'static,
) -> Result<BackgroundThread> {
    let what = || "announce containers to lost nodes".to_owned();
    let socket = netns.run(|| open_icmp_socket(ECHO_REQUEST))?.context(what)?;
    let (stop, stopped) = channel::<()>();
    BackgroundThread::spawn("creel-announce", stop, move || {
        let mut sender = Sender::default();
        while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            bind(&socket);
            receive(&socket, &received);
            sender.send(&socket, outgoing());
        }
    })
    .context(what)
}

fn receive(socket: &UdpSocket, received: impl Fn(&Sealed) -> Result<()>) {
    let mut packet = [0; 2048];
    for _ in 0..READ_PER_ROUND {
        let Ok(length) = socket.recv(&mut packet) else {
            return;
        };
        let ip_header = usize::from(packet[0] & 0xf) * 4;
        if let Some(sealed) = packet[..length]
            .get(ip_header + ICMP_HEADER..)
            .and_then(Sealed::parse)
        {
            received(&sealed).or_warn("add the containers that another node has announced");
        }
    }
}

#[derive(Default)]
struct Sender {
    id: u16,
    /// The current announcements, and when each was last sent.
    queue: Vec<(Announcement, Option<Instant>)>,
}

impl Sender {
    /// Sends new announcements first, and then those that have waited longest.
    fn send(&mut self, socket: &UdpSocket, current: Vec<Announcement>) {
        if self.queue.is_empty() && !current.is_empty() {
            self.id = new_id();
        }
        self.queue.retain(|(queued, _)| current.contains(queued));
        for announcement in current {
            if self.queue.iter().all(|(queued, _)| *queued != announcement) {
                self.queue.push((announcement, None));
            }
        }
        self.queue.sort_by_key(|(_, sent)| *sent);
        for (announcement, sent) in self.queue.iter_mut().take(SENT_PER_ROUND) {
            if sent.is_none_or(|at| at.elapsed() >= REPEAT_AFTER)
                && let Some(payload) = announcement.seal()
            {
                *sent = Some(Instant::now());
                // It is repeated, like one that is lost on the way.
                let _ = socket.send_to(&echo_request(self.id, 0, &payload), (announcement.receiver, 0));
            }
        }
    }
}
