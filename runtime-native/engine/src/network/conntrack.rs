//! Warnings about conntrack tables.

use creel_net::ConntrackTable;

use super::Networks;

const ADVICE: &str = "raise net.netfilter.nf_conntrack_max";

impl Networks {
    /// Names the containers whose new connections are dropped, and the tables that are nearly full.
    pub fn conntrack_warnings(&self) -> Vec<String> {
        let blocked = self.host.blocked_sandboxes();
        let blocked = blocked.iter().filter_map(|sandbox| container_of(sandbox)).map(|id| {
            format!("WARNING: container {id} fills the conntrack table, so its new connections are dropped: stop it, or {ADVICE}")
        });
        let crowded = self.host.crowded_conntrack_tables();
        let crowded = crowded.iter().filter_map(|table| self.owner_of_table(table)).map(|owner| {
            format!("WARNING: the conntrack table of {owner} is over 75% full, and a full one drops new connections: {ADVICE}")
        });
        blocked.chain(crowded).collect()
    }

    fn owner_of_table(&self, table: &ConntrackTable) -> Option<String> {
        Some(match table {
            ConntrackTable::Node => "this node".into(),
            ConntrackTable::Overlay(id) => {
                let entry = self.all().into_iter().find(|entry| entry.record.id == *id)?;
                format!("network {}", entry.record.name)
            }
            ConntrackTable::Sandbox(sandbox) => format!("container {}", container_of(sandbox)?),
        })
    }
}

/// The short id of a sandbox's container.
fn container_of(sandbox: &str) -> Option<&str> {
    Some(sandbox.split_once('-')?.0)
}
