import type { CpuStats, Stats } from "@creel/shared/api/containers";
import type { ContainerUsage as Measured } from "@creel/shared/api/usage";
import { binarySize, humanSize, shortId } from "../../output/format.ts";
import type { ListOptions, ListView } from "../../output/listing.ts";

/** A container's resource usage. */
export interface ContainerUsage {
  /** The name or id that the user gave. */
  container: string;
  id: string;
  name: string;
  /** Percent of one CPU: 200 is two full CPUs. */
  cpuPercent: number;
  memory: number;
  memoryLimit: number;
  received: number;
  sent: number;
  read: number;
  written: number;
  pids: number;
}

/** Converts a stats sample. CPU usage is averaged over the time since `before`. */
export function usageBetween(container: string, now: Stats, before: CpuStats): ContainerUsage {
  const networks = Object.values(now.networks ?? {});
  const io = now.blkio_stats.io_service_bytes_recursive ?? [];
  const sum = (values: number[]) => values.reduce((total, each) => total + each, 0);
  const ioBytes = (letter: string) =>
    sum(io.filter(({ op }) => op.toLowerCase().startsWith(letter)).map(({ value }) => value));
  return {
    container,
    id: now.id,
    name: now.name.replace(/^\//, ""),
    cpuPercent: cpuPercent(now.cpu_stats, before),
    memory: withoutCache(now.memory_stats),
    memoryLimit: now.memory_stats.limit ?? 0,
    received: sum(networks.map((each) => each.rx_bytes)),
    sent: sum(networks.map((each) => each.tx_bytes)),
    read: ioBytes("r"),
    written: ioBytes("w"),
    pids: now.pids_stats.current ?? 0,
  };
}

function cpuPercent(now: CpuStats, before: CpuStats): number {
  const containerTime = now.cpu_usage.total_usage - before.cpu_usage.total_usage;
  const systemTime = (now.system_cpu_usage ?? 0) - (before.system_cpu_usage ?? 0);
  const cores = now.online_cpus ?? now.cpu_usage.percpu_usage?.length ?? 1;
  return containerTime > 0 && systemTime > 0 ? (containerTime / systemTime) * cores * 100 : 0;
}

/** Memory without inactive page cache, which the kernel can reclaim at any time. */
function withoutCache({ usage = 0, stats }: Stats["memory_stats"]): number {
  const cache = stats?.total_inactive_file ?? stats?.inactive_file ?? 0;
  return cache < usage ? usage - cache : usage;
}

/** The columns of `stats`. */
export function view(o: ListOptions): ListView<ContainerUsage> {
  const percent = (value: number) => `${value.toFixed(2)}%`;
  return {
    fields: {
      Container: (usage) => usage.container,
      ID: (usage) => (o.trunc === false ? usage.id : shortId(usage.id)),
      Name: (usage) => usage.name,
      CPUPerc: (usage) => percent(usage.cpuPercent),
      MemUsage: (usage) => `${binarySize(usage.memory)} / ${binarySize(usage.memoryLimit)}`,
      MemPerc: (usage) => percent(usage.memoryLimit > 0 ? (usage.memory / usage.memoryLimit) * 100 : 0),
      NetIO: (usage) => `${humanSize(usage.received)} / ${humanSize(usage.sent)}`,
      BlockIO: (usage) => `${humanSize(usage.read)} / ${humanSize(usage.written)}`,
      PIDs: (usage) => usage.pids,
    },
    headings: {
      ID: "CONTAINER ID",
      CPUPerc: "CPU %",
      MemUsage: "MEM USAGE / LIMIT",
      MemPerc: "MEM %",
      NetIO: "NET I/O",
      BlockIO: "BLOCK I/O",
    },
    columns: ["ID", "Name", "CPUPerc", "MemUsage", "MemPerc", "NetIO", "BlockIO", "PIDs"],
  };
}

/** A container's usage, with its node and service. */
type ClusterContainerUsage = ContainerUsage & Pick<Measured, "Node" | "Service">;

export function fromCluster({ ID, Name, Node, Service, Totals, ...used }: Measured): ClusterContainerUsage {
  return {
    Node,
    Service,
    container: ID,
    id: ID,
    name: Name,
    cpuPercent: used.CPU * 100,
    memory: used.Memory,
    memoryLimit: used.MemoryLimit,
    received: Totals.NetworkIn,
    sent: Totals.NetworkOut,
    read: Totals.DiskRead,
    written: Totals.DiskWrite,
    pids: used.PIDs,
  };
}

/** The columns of `stats --cluster`. */
export function clusterView(o: ListOptions): ListView<ClusterContainerUsage> {
  const { fields, headings, columns } = view(o);
  return {
    fields: { ...fields, Node: ({ Node }) => Node, Service: ({ Service }) => Service ?? "" },
    headings,
    columns: ["Name", "Node", ...columns.slice(2)],
  };
}
