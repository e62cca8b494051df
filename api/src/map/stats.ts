import type { CpuStats, Stats } from "@creel/shared/api/containers";
import type { ContainerStats, InterfaceStats, IoStats } from "@creel/shared/gen/engine/v1/container.ts";
import { fromNanos } from "../http/time.ts";
import type { AtLeast } from "./at-least.ts";

/** The response to GET /containers/{id}/stats; `before` is the previous sample, from which clients compute CPU usage. */
export function toStats(now: ContainerStats, before: ContainerStats | undefined): AtLeast<Stats> {
  // like dockerd, whose empty lists depend on the cgroup version: only v1 has per-CPU counters
  const none = now.cpuEach.length > 0 ? [] : null;
  const toIo = (list: IoStats[]) =>
    list.length === 0
      ? none
      : list.map(({ major, minor, operation, value }) => ({ major, minor, op: operation, value }));
  return {
    name: `/${now.name}`,
    id: now.id,
    read: fromNanos(now.timeNanos),
    preread: fromNanos(before?.timeNanos ?? "0"),
    pids_stats: now.running ? { current: now.pids, ...(now.pidsLimit > 0 && { limit: now.pidsLimit }) } : {},
    blkio_stats: {
      // clients sum this list without a null check
      io_service_bytes_recursive: toIo(now.ioBytes) ?? [],
      io_serviced_recursive: toIo(now.ioOperations),
      io_queue_recursive: none,
      io_service_time_recursive: none,
      io_wait_time_recursive: none,
      io_merged_recursive: none,
      io_time_recursive: none,
      sectors_recursive: none,
    },
    num_procs: 0,
    storage_stats: {},
    cpu_stats: toCpu(now),
    precpu_stats: toCpu(before),
    memory_stats: now.running
      ? {
          usage: now.memory,
          ...(now.memoryMost > 0 && { max_usage: now.memoryMost }),
          ...(now.memoryFailures > 0 && { failcnt: now.memoryFailures }),
          stats: now.memoryDetails,
          limit: now.memoryLimit,
        }
      : {},
    ...(now.interfaces.length > 0 && { networks: toNetworks(now.interfaces) }),
  };
}

function toCpu(stats: ContainerStats | undefined): AtLeast<CpuStats> {
  const throttling = {
    periods: stats?.throttlePeriods ?? 0,
    throttled_periods: stats?.throttledPeriods ?? 0,
    throttled_time: stats?.throttled ?? 0,
  };
  const usage = {
    total_usage: stats?.cpuTotal ?? 0,
    ...(stats && stats.cpuEach.length > 0 && { percpu_usage: stats.cpuEach }),
    usage_in_kernelmode: stats?.cpuKernel ?? 0,
    usage_in_usermode: stats?.cpuUser ?? 0,
  };
  if (!stats?.running) return { cpu_usage: usage, throttling_data: throttling };
  return {
    cpu_usage: usage,
    system_cpu_usage: stats.systemCpu,
    online_cpus: stats.onlineCpus,
    throttling_data: throttling,
  };
}

function toNetworks(interfaces: InterfaceStats[]): Stats["networks"] {
  const toEntry = ({ name, rxBytes, rxPackets, rxErrors, rxDropped, ...tx }: InterfaceStats) =>
    [
      name,
      {
        rx_bytes: rxBytes,
        rx_packets: rxPackets,
        rx_errors: rxErrors,
        rx_dropped: rxDropped,
        tx_bytes: tx.txBytes,
        tx_packets: tx.txPackets,
        tx_errors: tx.txErrors,
        tx_dropped: tx.txDropped,
      },
    ] as const;
  return Object.fromEntries(interfaces.map(toEntry));
}
