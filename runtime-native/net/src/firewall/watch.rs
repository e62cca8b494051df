//! Watches the host's firewall and forwarding for changes by other programs. The kernel sends notifications for
//! nftables, which current iptables versions use too; the other settings are polled once a second.

use crate::firewall::{forwarding, iptables};
use crate::kernel::background::BackgroundThread;
use crate::kernel::netlink::Socket;
use crate::kernel::netns::Netns;
use crate::types::address::Family;
use crate::types::error::{Context, Result};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

/// The multicast group for nftables notifications.
const NFTABLES: u32 = 7;
/// How long to wait for further changes: a firewall is reloaded in many steps, some of which fail if Creel adds its
/// chains in between.
const SETTLE_DELAY: Duration = Duration::from_millis(500);
/// The maximum delay after the first change.
const MAX_DELAY: Duration = Duration::from_millis(1500);
/// The polling interval for settings without notifications.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Calls `changed` soon after another program changes the firewall of `netns`; changes by the netlink socket
/// `own` are ignored.
pub(crate) fn start(
    netns: &Netns,
    own: u32,
    changed: impl Fn() + Send + 'static,
) -> Result<BackgroundThread> {
    let what = || "watch the host's firewall".to_owned();
    let events = netns
        .run(|| Socket::open(libc::NETLINK_NETFILTER))?
        .context(what)?;
    events.subscribe(NFTABLES).context(what)?;
    let (stop, stopped) = UnixStream::pair().context(what)?;
    let netns = netns.clone();
    BackgroundThread::spawn("creel-firewall", stop, move || {
        let watch = |()| run(&events, &stopped, own, PolledState::read, changed);
        if let Err(error) = netns.enter().and_then(watch) {
            tracing::error!(%error, "cannot watch the host's firewall any longer: restart creel-engine if another program changes it");
        }
    })
    .context(what)
}

fn run<State: PartialEq>(
    events: &Socket,
    stopped: &UnixStream,
    own: u32,
    poll: impl Fn() -> Result<State>,
    changed: impl Fn(),
) -> Result<()> {
    let what = || "wait for changes to the firewall".to_owned();
    let mut last = poll()?;
    // The times of the first and the last unhandled change.
    let mut seen: Option<(Instant, Instant)> = None;
    loop {
        let due = seen.map(|(first, latest)| repair_time(first, latest));
        let wait = due.map_or(POLL_INTERVAL, |due| due.saturating_duration_since(Instant::now()));
        if wait_for(events, stopped, wait).context(what)? {
            return Ok(());
        }
        let mut foreign = false;
        while let Some(author) = events.next_author().context(what)? {
            foreign |= author != own;
        }
        let now = Instant::now();
        if foreign {
            seen = Some((seen.map_or(now, |(first, _)| first), now));
        }
        let current = poll()?;
        let has_changed = current != last;
        if has_changed || due.is_some_and(|due| due <= now) {
            changed();
            last = poll()?;
            // Another program may have changed the rules during the repair, even back to what they were: check once more.
            seen = (has_changed || last != current).then_some((now, now));
        }
    }
}

/// When to handle a series of changes.
fn repair_time(first: Instant, latest: Instant) -> Instant {
    (first + MAX_DELAY).min(latest + SETTLE_DELAY)
}

/// Waits for notifications or the timeout; returns whether the watch was stopped.
fn wait_for(events: &Socket, stopped: &UnixStream, longest: Duration) -> io::Result<bool> {
    let entry = |fd: i32| libc::pollfd {
        fd,
        events: libc::POLLIN,
        revents: 0,
    };
    let mut entries = [entry(events.as_fd().as_raw_fd()), entry(stopped.as_raw_fd())];
    let milliseconds = longest.as_millis() as libc::c_int + 1;
    // SAFETY: an array of two entries that outlives the call.
    let ready = unsafe { libc::poll(entries.as_mut_ptr(), 2, milliseconds) };
    match io::Error::last_os_error() {
        error if ready < 0 && error.kind() != io::ErrorKind::Interrupted => Err(error),
        _ => Ok(entries[1].revents != 0),
    }
}

/// Settings for which the kernel sends no notifications.
#[derive(PartialEq, Eq)]
struct PolledState {
    forwarding: bool,
    forwarding_by_others: bool,
    legacy_filter: Option<[u8; LegacyInfo::LENGTH]>,
}

impl PolledState {
    /// Reads the settings of the calling thread's namespace.
    fn read() -> Result<[Self; 2]> {
        Ok([Self::of(Family::V4)?, Self::of(Family::V6)?])
    }

    fn of(family: Family) -> Result<Self> {
        let legacy = iptables::has_legacy_filter_here(family).then(|| LegacyInfo::read(family));
        Ok(Self {
            forwarding: forwarding::is_enabled_here(family)?,
            forwarding_by_others: forwarding::is_enabled_by_others_here(family)?,
            legacy_filter: legacy
                .transpose()
                .context(|| "read the rules of iptables-legacy".into())?,
        })
    }
}

/// The legacy interface's summary of a table: offsets of its chains, number of rules, size.
struct LegacyInfo;

impl LegacyInfo {
    const LENGTH: usize = 84;
    const GET_INFO: libc::c_int = 64;

    fn read(family: Family) -> io::Result<[u8; Self::LENGTH]> {
        let level = match family {
            Family::V4 => libc::IPPROTO_IP,
            Family::V6 => libc::IPPROTO_IPV6,
        };
        let mut info = [0u8; Self::LENGTH];
        info[..6].copy_from_slice(b"filter");
        let mut length = Self::LENGTH as libc::socklen_t;
        // SAFETY: the socket is owned at once; the buffer and its length outlive the call.
        unsafe {
            let raw = libc::socket(
                family.number().into(),
                libc::SOCK_RAW | libc::SOCK_CLOEXEC,
                libc::IPPROTO_RAW,
            );
            if raw < 0 {
                return Err(io::Error::last_os_error());
            }
            let socket = OwnedFd::from_raw_fd(raw);
            let buffer = info.as_mut_ptr().cast();
            match libc::getsockopt(socket.as_raw_fd(), level, Self::GET_INFO, buffer, &mut length) {
                0 => Ok(info),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::io::Write;

    #[test]
    fn repair_is_repeated_in_case_another_program_has_undone_it_at_once() {
        let events = Socket::open(libc::NETLINK_NETFILTER).unwrap();
        let (stop, stopped) = UnixStream::pair().unwrap();
        let (polls, repairs) = (Cell::new(0), Cell::new(0));
        // The state changes once, and the repairs leave no trace in it.
        let poll = || {
            polls.set(polls.get() + 1);
            if polls.get() == 6 {
                (&stop).write_all(b"stop").unwrap();
            }
            Ok(polls.get() > 1)
        };
        run(&events, &stopped, 0, poll, || repairs.set(repairs.get() + 1)).unwrap();
        assert_eq!(repairs.get(), 2);
    }

    #[test]
    fn repair_is_debounced_with_a_bounded_delay() {
        let (first, second) = (Instant::now(), Duration::from_secs(1));
        assert!(repair_time(first, first) < first + second);
        assert!(repair_time(first, first + 60 * second) < first + 2 * second);
    }
}
