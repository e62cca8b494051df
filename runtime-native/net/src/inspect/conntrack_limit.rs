//! Finds out who fills the node's conntrack table. When that is full, the kernel drops new connections of all containers and of the host.
//! A limit in the packet rules (`ct count`) would search a list for each new connection.

use crate::kernel::background::BackgroundThread;
use crate::kernel::conntrack::{count_by_source, entry_count};
use crate::kernel::netlink::Socket;
use crate::kernel::netns::Netns;
use crate::types::error::{Context, Result};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, io};

const INTERVAL: Duration = Duration::from_secs(1);
/// While the table is nearly full, because all of it is read then.
const BUSY_INTERVAL: Duration = Duration::from_secs(5);

/// While three quarters of the table are used, calls `limit` with the connections by source and the most that a container may
/// have, a quarter of the table; afterwards once without connections.
pub(crate) fn start(
    netns: &Netns,
    limit: impl Fn(&HashMap<IpAddr, u32>, u32) -> Result<()> + Send + 'static,
) -> Result<BackgroundThread> {
    let what = || "watch the conntrack table".to_owned();
    let mut socket = netns
        .run(|| Socket::open(libc::NETLINK_NETFILTER))?
        .context(what)?;
    let (stop, stopped) = channel::<()>();
    let watch = move || {
        let mut busy = false;
        while stopped.recv_timeout(if busy { BUSY_INTERVAL } else { INTERVAL })
            == Err(RecvTimeoutError::Timeout)
        {
            // The kernel loads conntrack with the first rule that needs it.
            let (opened, quarter) = read(&mut socket).unwrap_or_default();
            if (busy || !opened.is_empty())
                && let Err(error) = limit(&opened, quarter)
            {
                tracing::warn!(%error, "cannot limit the connections of containers");
            }
            busy = !opened.is_empty();
        }
    };
    BackgroundThread::spawn("creel-ct-limit", stop, watch).context(what)
}

fn read(socket: &mut Socket) -> io::Result<(HashMap<IpAddr, u32>, u32)> {
    let size = fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_max")?;
    let quarter = size.trim().parse::<u32>().map_err(io::Error::other)? / 4;
    match quarter > 0 && entry_count(socket)? > Some(3 * quarter) {
        true => Ok((count_by_source(socket)?, quarter)),
        false => Ok((HashMap::new(), quarter)),
    }
}
