//! Reports that a container has run out of memory when it happens: the container may go on without the process that was killed.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use creel_failure::OrWarn;
use creel_runtime::cgroup::Cgroup;
use rustix::event::{EventfdFlags, eventfd};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::clock::now_nanos;
use crate::container::{Container, Containers};

/// The shortest time between two events of a container.
const MIN_EVENT_INTERVAL: Duration = Duration::from_secs(1);
/// cgroup v1 signals nothing when the whole machine is out of memory.
const V1_POLL: Duration = Duration::from_secs(10);
/// cgroup v1 signals before the kernel has chosen a process.
const V1_KILL_DELAY: Duration = Duration::from_millis(100);
const V1_FILE: &str = "memory.oom_control";
const V2_FILE: &str = "memory.events";

impl Containers {
    /// Emits the event `oom` whenever the kernel kills a process of the container, at its own limit or the machine's.
    pub(super) async fn report_out_of_memory(&self, container: &Container) -> Infallible {
        let cgroup = Cgroup::new(&self.runtime_paths(container).cgroup);
        let resources = container.definition().spec.resources.clone();
        // Such a container is paused at its limit, and nothing is killed.
        let pauses = resources.is_some_and(|limits| limits.oom_kill_disable);
        let reported = container.state().oom_killed;
        let mut known = if reported { cgroup.oom_kills() } else { 0 };
        let check = |at_limit: bool| {
            let kills = cgroup.oom_kills();
            if kills > known || (at_limit && pauses) {
                known = kills;
                let saved = container.update(|state| {
                    state.oom_killed = true;
                    state.oom_killed_nanos = Some(now_nanos());
                });
                saved.or_warn("save a container's state");
                self.emit_container(container, "oom", []);
            }
        };
        let watched = match (cgroup.controller(V1_FILE), cgroup.controller(V2_FILE)) {
            (Some(directory), _) => watch_v1(directory, check).await,
            (None, Some(directory)) => watch_v2(directory, check).await,
            (None, None) => Ok(()),
        };
        if let Err(error) = watched {
            tracing::debug!(container = container.id, %error, "a lack of memory is reported at the container's exit only");
        }
        std::future::pending().await
    }
}

/// The kernel signals an eventfd when the cgroup or an ancestor reaches its limit, and when the cgroup is removed.
async fn watch_v1(directory: &Path, mut check: impl FnMut(bool)) -> io::Result<()> {
    let signal = File::from(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
    let control = File::open(directory.join(V1_FILE))?;
    let request = format!("{} {}", signal.as_raw_fd(), control.as_raw_fd());
    fs::write(directory.join("cgroup.event_control"), request)?;
    drop(control);
    let signal = AsyncFd::with_interest(signal, Interest::READABLE)?;
    check(false);
    loop {
        let next = signal.async_io(Interest::READABLE, |mut file| file.read(&mut [0; 8]));
        let signalled = tokio::time::timeout(V1_POLL, next).await.ok().transpose()?;
        if signalled.is_none() {
            check(false);
            continue;
        }
        tokio::time::sleep(V1_KILL_DELAY).await;
        if !directory.join(V1_FILE).exists() {
            return Ok(());
        }
        check(true);
        tokio::time::sleep(MIN_EVENT_INTERVAL).await;
    }
}

/// The kernel signals every change of the file with the counters.
async fn watch_v2(directory: &Path, mut check: impl FnMut(bool)) -> io::Result<()> {
    let events = AsyncFd::with_interest(File::open(directory.join(V2_FILE))?, Interest::PRIORITY)?;
    loop {
        // Reading acknowledges the change, and fails once the cgroup is gone.
        let mut file = events.get_ref();
        file.rewind()?;
        io::read_to_string(file)?;
        check(false);
        tokio::time::sleep(MIN_EVENT_INTERVAL).await;
        events.ready(Interest::PRIORITY).await?.clear_ready();
    }
}
