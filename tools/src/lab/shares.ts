import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { join } from "node:path";
import type { Lab } from "./lab.ts";

/** With this, a manager's creeld weighs as much as 28 workers. */
const MANAGER_NICE = -15;
/** Where cgroup v1 and v2 have the weight of a cgroup, and that of one process. */
const WEIGHTS = [
  ["/sys/fs/cgroup/cpu", "cpu.shares", 1024],
  ["/sys/fs/cgroup", "cpu.weight", 100],
] as const;

const BUCKETS = "/proc/sys/net/netfilter/nf_conntrack_buckets";
/** Enough for the most entries that the kernel allows by default. */
const FEW_BUCKETS = 16_384;

/**
 * Makes the kernel's conntrack table as small as on a small machine, and returns a function that undoes it. The kernel sizes the table
 * by all memory, and every host reads the whole of it when a task has gone. Fifty hosts would need a core for that alone.
 */
export function shrinkConntrack(): () => void {
  const before = readFileSync(BUCKETS, "utf8");
  writeFileSync(BUCKETS, String(Math.min(Number(before), FEW_BUCKETS)));
  return () => writeFileSync(BUCKETS, before);
}

/**
 * Shares this machine's processors among dozens of hosts more like real machines have them. Otherwise a manager, which works for
 * all nodes, would get the time of one, and so would the containers of all nodes together.
 */
export function shareProcessors(lab: Lab, managers: number): void {
  for (const { pid } of lab.nodes.slice(0, managers)) childrenOf(pid).forEach(favour);
  weighContainers(lab, lab.nodes.length);
}

/** On a busy machine, gives all containers of the lab together the CPU time of so many processes, instead of one. */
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
