import { TASK_LABEL } from "@creel/shared/task-template";
import { type ContainerCounters, readMachine } from "../usage/counters.ts";
import type { Sample, Scrape } from "./scrape.ts";

/** The name after `creel_task_`, the help, and the value. */
const TASK_METRICS: [string, string, (task: ContainerCounters) => number][] = [
  ["cpu_seconds_total", "CPU time of a task", (task) => task.cpuSeconds],
  ["memory_bytes", "Memory of a task, without inactive page cache", (task) => task.memory],
  ["memory_limit_bytes", "Memory limit of a task, or the machine's memory", (task) => task.memoryLimit],
  ["processes", "Processes and threads of a task", (task) => task.pids],
  ["network_receive_bytes_total", "Bytes that a task has received", (task) => task.traffic.networkIn],
  ["network_transmit_bytes_total", "Bytes that a task has sent", (task) => task.traffic.networkOut],
  ["disk_read_bytes_total", "Bytes that a task has read from disks", (task) => task.traffic.diskRead],
  ["disk_written_bytes_total", "Bytes that a task has written to disks", (task) => task.traffic.diskWrite],
];

/** Adds the resource usage of this machine and its tasks. */
export function addUsageMetrics(
  scrape: Scrape,
  tasks: ContainerCounters[],
  node: string,
  dataRoot: string,
): void {
  const machine = readMachine(dataRoot);
  const own = (value: number): Sample[] => [[{ node }, value]];
  scrape.counter("creel_node_cpu_seconds_total", "Busy time of all CPUs", own(machine.cpuSeconds));
  scrape.gauge("creel_node_memory_used_bytes", "Memory that is not available", own(machine.memory));
  scrape.gauge("creel_node_memory_size_bytes", "Memory of the machine", own(machine.memorySize));
  scrape.gauge("creel_node_disk_used_bytes", "Used space of the data root's disk", own(machine.diskUsed));
  scrape.gauge("creel_node_disk_size_bytes", "Size of the data root's disk", own(machine.diskSize));
  for (const [name, help, read] of TASK_METRICS) {
    const samples = tasks.map((task): Sample => [labelsOf(task, node), read(task)]);
    scrape[name.endsWith("_total") ? "counter" : "gauge"](`creel_task_${name}`, help, samples);
  }
}

function labelsOf(container: ContainerCounters, node: string): Record<string, string> {
  return { ...slotLabels(container, node), id: container.labels[TASK_LABEL]?.slice(0, 12) ?? "", node };
}

/** The labels that a task shares with its replacements. */
export function slotLabels(
  { labels }: Pick<ContainerCounters, "labels">,
  node: string,
): Record<"stack" | "service" | "task", string> {
  const service = labels["com.docker.swarm.service.name"] ?? "";
  // SERVICE.SLOT.ID, or SERVICE.NODE-ID.ID
  const slot = /\.(\d{1,9})\.\w+$/.exec(labels["com.docker.swarm.task.name"] ?? "")?.[1];
  return {
    stack: labels["com.docker.stack.namespace"] ?? "",
    service,
    task: `${service}.${slot ?? node}`,
  };
}
