//! Resource usage of a container, and the ports on which it listens.

use std::fs;

use creel_net::netns::Netns;
use creel_runtime::stats::{BlkioDeviceStat, Stats, read};

use crate::blocking::blocking;
use crate::clock::now_nanos;
use crate::container::Containers;
use crate::container::errors::runtime_error;
use crate::error::Result;
use crate::network::net_error;
use crate::proto::{ClientConnection, ContainerStats, InterfaceStats, IoStats, ListeningReply};

/// The largest integer that JavaScript clients can represent.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

impl Containers {
    /// The counters of a container; all 0 if it does not run.
    pub async fn stats(&self, reference: &str) -> Result<ContainerStats> {
        let container = self.index.find(reference)?;
        let mut stats = ContainerStats {
            id: container.id.clone(),
            name: container.name(),
            time_nanos: now_nanos(),
            ..ContainerStats::default()
        };
        let state = container.state();
        if !state.status.has_process() {
            return Ok(stats);
        }
        let bundle = self.bundle(&container, &self.runtime_paths(&container));
        blocking(move || {
            fill(&mut stats, read(&bundle).map_err(runtime_error)?);
            stats.system_cpu = system_cpu();
            stats.interfaces = interfaces(state.pid);
            Ok(stats)
        })
        .await
    }
}

impl Containers {
    /// The TCP ports on which a container accepts connections from outside, and their activity; none if it does not run.
    pub async fn listening(&self, reference: &str) -> Result<ListeningReply> {
        let state = self.index.find(reference)?.state();
        if !state.status.has_process() {
            return Ok(ListeningReply::default());
        }
        blocking(move || {
            let path = format!("/proc/{}/ns/net", state.pid);
            let netns = Netns::open(path.as_ref()).map_err(net_error)?;
            let ports = creel_net::listening_ports(&netns).map_err(net_error)?;
            let activity = creel_net::client_activity(&netns, &ports).map_err(net_error)?;
            // A kernel without udp_diag cannot tell.
            let accepts_nothing = ports.is_empty() && creel_net::has_servers(&netns).is_ok_and(|has| !has);
            let connections = activity.connections.iter().map(|info| ClientConnection {
                id: info.id,
                segments_sent: info.segments_sent,
                segments_received: info.segments_received,
                millis_since_sent: info.millis_since_sent,
                millis_since_received: info.millis_since_received,
                has_backlog: info.has_backlog,
            });
            Ok(ListeningReply {
                connections: connections.collect(),
                accepts_nothing: Some(accepts_nothing),
                ports: ports.into_iter().map(u32::from).collect(),
                quiet_millis: activity.quiet_millis,
                unanswered_millis: activity.unanswered_millis.into_iter().collect(),
            })
        })
        .await
    }
}

fn fill(stats: &mut ContainerStats, used: Stats) {
    let (cpu, memory) = (used.cpu, used.memory);
    stats.running = true;
    stats.cpu_total = cpu.usage.usage_total;
    stats.cpu_user = cpu.usage.usage_user;
    stats.cpu_kernel = cpu.usage.usage_kernel;
    stats.cpu_each = cpu.usage.per_core_usage_total;
    stats.online_cpus = std::thread::available_parallelism().map_or(1, |n| n.get() as u32);
    stats.throttle_periods = cpu.throttling.periods;
    stats.throttled_periods = cpu.throttling.throttled_periods;
    stats.throttled = cpu.throttling.throttled_time;
    stats.memory = memory.memory.usage;
    stats.memory_most = memory.memory.max_usage.min(MAX_SAFE_INTEGER);
    stats.memory_limit = match memory.memory.limit {
        0 => host_memory(),
        limit => limit.min(host_memory()),
    };
    stats.memory_failures = memory.memory.fail_count;
    stats.memory_details = memory
        .stats
        .into_iter()
        .map(|(name, value)| (name, value.min(MAX_SAFE_INTEGER)))
        .collect();
    stats.pids = used.pids.current;
    stats.pids_limit = Some(used.pids.limit)
        .filter(|most| *most < MAX_SAFE_INTEGER)
        .unwrap_or(0);
    stats.io_bytes = used.blkio.service_bytes.into_iter().map(io).collect();
    stats.io_operations = used.blkio.serviced.into_iter().map(io).collect();
}

fn io(stat: BlkioDeviceStat) -> IoStats {
    IoStats {
        major: stat.major,
        minor: stat.minor,
        operation: stat.op_type.unwrap_or_default(),
        value: stat.value,
    }
}

fn host_memory() -> u64 {
    let info = rustix::system::sysinfo();
    info.totalram * u64::from(info.mem_unit)
}

/// CPU time of the whole machine since boot, in nanoseconds.
fn system_cpu() -> u64 {
    let text = fs::read_to_string("/proc/stat").unwrap_or_default();
    let first = text.lines().next().unwrap_or_default();
    let ticks: u64 = first
        .split_whitespace()
        .skip(1)
        .take(7)
        .filter_map(|n| n.parse::<u64>().ok())
        .sum();
    ticks * (1_000_000_000 / rustix::param::clock_ticks_per_second().max(1))
}

/// The network interfaces of a process, without the loopback.
fn interfaces(pid: i32) -> Vec<InterfaceStats> {
    let text = fs::read_to_string(format!("/proc/{pid}/net/dev")).unwrap_or_default();
    text.lines().filter_map(interface).collect()
}

fn interface(line: &str) -> Option<InterfaceStats> {
    let (name, numbers) = line.split_once(':')?;
    let numbers: Vec<u64> = numbers
        .split_whitespace()
        .filter_map(|n| n.parse().ok())
        .collect();
    let name = name.trim();
    if name == "lo" || numbers.len() < 12 {
        return None;
    }
    Some(InterfaceStats {
        name: name.to_owned(),
        rx_bytes: numbers[0],
        rx_packets: numbers[1],
        rx_errors: numbers[2],
        rx_dropped: numbers[3],
        tx_bytes: numbers[8],
        tx_packets: numbers[9],
        tx_errors: numbers[10],
        tx_dropped: numbers[11],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interfaces_are_read_by_column() {
        let line = "  eth0: 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16";
        let found = interface(line).unwrap();
        assert_eq!(
            (found.name.as_str(), found.rx_dropped, found.tx_bytes),
            ("eth0", 4, 9)
        );
        assert!(interface("    lo: 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16").is_none());
        assert!(interface("Inter-|   Receive").is_none());
    }
}
