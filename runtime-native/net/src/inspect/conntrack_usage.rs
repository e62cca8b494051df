//! Finds conntrack tables that are nearly full. The kernel applies `nf_conntrack_max` to each namespace separately, and the
//! node's own sees neither the connections to virtual addresses nor those that other nodes forward to a task.

use crate::kernel::background::BackgroundThread;
use crate::kernel::netns::Netns;
use crate::types::error::{Context, Result};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(10);

/// The owner of a conntrack table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConntrackTable {
    /// Published ports, and connections to the outside.
    Node,
    /// Connections to the virtual addresses of the network with this id.
    Overlay(String),
    /// The connections of the sandbox with this id.
    Sandbox(String),
}

/// A node's own namespace, and the directories in which the others are mounted.
pub(crate) struct Namespaces {
    pub(crate) node: Netns,
    pub(crate) overlays: PathBuf,
    pub(crate) sandboxes: PathBuf,
}

/// Regularly reports the tables of which more than three quarters are used.
pub(crate) fn start(
    namespaces: Namespaces,
    report: impl Fn(BTreeSet<ConntrackTable>) + Send + 'static,
) -> Result<BackgroundThread> {
    let (stop, stopped) = channel::<()>();
    let watch = move || {
        let mut before = BTreeSet::new();
        while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let tables = match setting("max") {
                None | Some(0) => BTreeSet::new(),
                Some(size) => namespaces.tables_above(size / 4 * 3),
            };
            for table in tables.difference(&before) {
                tracing::warn!(?table, "a conntrack table is nearly full");
            }
            before.clone_from(&tables);
            report(tables);
        }
    };
    BackgroundThread::spawn("creel-ct-usage", stop, watch).context(|| "watch the conntrack tables".into())
}

impl Namespaces {
    fn tables_above(&self, entries: u32) -> BTreeSet<ConntrackTable> {
        // One short-lived thread visits all of them. A namespace that is removed meanwhile is skipped.
        let visit = || {
            std::iter::once((ConntrackTable::Node, self.node.clone()))
                .chain(mounted_in(&self.overlays, ConntrackTable::Overlay))
                .chain(mounted_in(&self.sandboxes, ConntrackTable::Sandbox))
                .filter(|(_, netns)| netns.enter().is_ok() && setting("count") > Some(entries))
                .map(|(table, _)| table)
                .collect()
        };
        self.node.run(visit).unwrap_or_default()
    }
}

fn mounted_in(
    directory: &Path,
    table: fn(String) -> ConntrackTable,
) -> impl Iterator<Item = (ConntrackTable, Netns)> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(move |entry| {
        let name = entry.file_name().into_string().ok()?;
        Some((table(name), Netns::open(&entry.path()).ok()?))
    })
}

/// A value of the calling thread's namespace; none until the kernel has loaded conntrack.
fn setting(name: &str) -> Option<u32> {
    let text = fs::read_to_string(format!("/proc/sys/net/netfilter/nf_conntrack_{name}")).ok()?;
    text.trim().parse().ok()
}
