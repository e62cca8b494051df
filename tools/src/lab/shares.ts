import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { join } from "node:path";
import type { Lab } from "./lab.ts";

/** At this nice value, a manager's creeld gets as much CPU time as 28 workers. */
const MANAGER_NICE = -15;
/** For cgroup v1 and v2: the hierarchy, the CPU weight file, and the weight of one process. */
const WEIGHTS = [
  ["/sys/fs/cgroup/cpu", "cpu.shares", 1024],
  ["/sys/fs/cgroup", "cpu.weight", 100],
] as const;

const BUCKETS = "/proc/sys/net/netfilter/nf_conntrack_buckets";
/** Enough for the kernel's default maximum number of entries. */
const FEW_BUCKETS = 16_384;

/**
 * Makes the kernel's conntrack table as small as on a small machine, and returns a function that undoes it. The
 * kernel sizes the table by total memory, and every host scans all of it when a task is removed. Fifty hosts would
 * need a core for that alone.
 */
export function shrinkConntrack(): () => void {
  const before = readFileSync(BUCKETS, "utf8");
  writeFileSync(BUCKETS, String(Math.min(Number(before), FEW_BUCKETS)));
  return () => writeFileSync(BUCKETS, before);
}

/**
 * Divides this machine's CPUs among dozens of hosts more realistically. Otherwise a manager, which works for all
 * nodes, would get only one node's CPU time, and so would the containers of all nodes together.
 */
export function shareProcessors(lab: Lab, managers: number): void {
  for (const { pid } of lab.nodes.slice(0, managers)) childrenOf(pid).forEach(favour);
  weighContainers(lab, lab.nodes.length);
}

/** Gives the lab's containers together the CPU weight of `processes` processes instead of one, for a busy machine. */
export function weighContainers(lab: Lab, processes: number): void {
  for (const [hierarchy, file, weight] of WEIGHTS) {
    if (!existsSync(join(hierarchy, "cgroup.procs"))) continue;
    const cgroup = join(hierarchy, lab.cgroup);
    mkdirSync(cgroup, { recursive: true });
    if (existsSync(join(cgroup, file))) writeFileSync(join(cgroup, file), String(weight * processes));
  }
}

function childrenOf(parent: number): number[] {
  const found = execFileSync("pgrep", ["--parent", String(parent)], { encoding: "utf8" });
  return found.trim().split("\n").map(Number);
}

function favour(pid: number): void {
  // A kernel may schedule each session as one group.
  if (existsSync(`/proc/${pid}/autogroup`)) writeFileSync(`/proc/${pid}/autogroup`, String(MANAGER_NICE));
  for (const thread of readdirSync(`/proc/${pid}/task`)) setPriority(Number(thread), MANAGER_NICE);
}
