//! Whether the servers of a network namespace are busy with clients, judged by the kernel's TCP statistics.

use crate::kernel::netns::Netns;
use crate::kernel::sock_diag::{LISTEN, UNCONNECTED, inet_sockets, tcp_connections};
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
        let quiet = info.millis_since_sent.min(info.millis_since_received);
        activity.quiet_millis = Some(quiet.min(activity.quiet_millis.unwrap_or(quiet)));
        if info.has_received && (!info.has_sent || info.millis_since_received < info.millis_since_sent) {
            activity.unanswered_millis.insert(info.millis_since_received);
            if activity.unanswered_millis.len() > MAX_LISTED {
                activity.unanswered_millis.pop_last();
            }
        }
    })?;
    Ok(activity)
}

/// Whether a TCP or UDP socket waits for clients, except at a loopback address.
pub fn has_servers(netns: &Netns) -> Result<bool> {
    let mut found = false;
    let states = [(Protocol::Tcp, LISTEN), (Protocol::Udp, UNCONNECTED)];
    inet_sockets(netns, &states, |_, socket| found |= !socket.address.is_loopback())?;
    Ok(found)
}
