//! Whether the servers of a network namespace are busy with clients, judged by the kernel's TCP statistics.

use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{LISTEN, TcpInfo, UNCONNECTED, inet_sockets, tcp_connections};
use crate::types::error::Result;
use crate::types::model::Protocol;
use std::collections::BTreeSet;

const MAX_LISTED: usize = 1000;

/// What happens on the connections that clients have opened.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ClientActivity {
    /// The time since any of them was opened or carried data; none without connections.
    pub quiet_millis: Option<u32>,
    /// For those on which the client was the last to send, the time since then. Only the most recent are listed.
    pub unanswered_millis: BTreeSet<u32>,
    /// Those with a backlog, then the most recently active.
    pub connections: Vec<TcpInfo>,
}

/// The activity of connections to these ports, except over loopback.
pub fn client_activity(netns: &Netns, ports: &BTreeSet<u16>) -> Result<ClientActivity> {
    let mut activity = ClientActivity::default();
    if ports.is_empty() {
        return Ok(activity);
    }
    tcp_connections(netns, |socket, info| {
        if socket.address.is_loopback() || !ports.contains(&socket.port) {
            return;
        }
        if !info.is_closed {
            activity.add_open(&info);
        }
        activity.connections.push(info);
    })?;
    activity
        .connections
        .sort_unstable_by_key(|info| (!info.has_backlog, quiet_millis(info)));
    activity.connections.truncate(MAX_LISTED);
    Ok(activity)
}

impl ClientActivity {
    fn add_open(&mut self, info: &TcpInfo) {
        let quiet = quiet_millis(info);
        self.quiet_millis = Some(quiet.min(self.quiet_millis.unwrap_or(quiet)));
        let has_answered = info.segments_sent > 0 && info.millis_since_sent <= info.millis_since_received;
        if info.segments_received > 0 && !has_answered {
            self.unanswered_millis.insert(info.millis_since_received);
            if self.unanswered_millis.len() > MAX_LISTED {
                self.unanswered_millis.pop_last();
            }
        }
    }
}

fn quiet_millis(info: &TcpInfo) -> u32 {
    info.millis_since_sent.min(info.millis_since_received)
}

/// Whether a TCP or UDP socket waits for clients, except at a loopback address.
pub fn has_servers(netns: &Netns) -> Result<bool> {
    let mut found = false;
    let states = [(Protocol::Tcp, LISTEN), (Protocol::Udp, UNCONNECTED)];
    inet_sockets(netns, &states, |_, socket| found |= !socket.address.is_loopback())?;
    Ok(found)
}
