// Keeps a fork bomb in a task from exhausting the node's process ids.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** The part of the node's capacity that all containers may use together. The rest is for Creel, sshd and the system. */
const CONTAINERS_SHARE = 0.8;
/** The part that one task may use, unless it has a limit of its own. */
const TASK_SHARE = 0.25;

/** Infinite for "max", and if the file is missing. */
function limitIn(file: string): number {
  return (existsSync(file) && Number(readFileSync(file, "utf8"))) || Number.POSITIVE_INFINITY;
}

/**
 * Limits the processes and threads of all containers together, unless their parent cgroup has a limit already. Returns the default for
 * one task; undefined if that cgroup lacks the pids controller.
 */
export function limitProcesses(cgroupParent: string): number | undefined {
  const root = existsSync("/sys/fs/cgroup/cgroup.controllers") ? "/sys/fs/cgroup" : "/sys/fs/cgroup/pids";
  if (!existsSync(root)) return undefined;
  const parent = join(root, cgroupParent);
  const file = join(parent, "pids.max");
  mkdirSync(parent, { recursive: true });
  if (!existsSync(file)) return undefined;
  // the kernel derives threads-max from the size of the memory
  let capacity = Math.min(limitIn("/proc/sys/kernel/threads-max"), limitIn("/proc/sys/kernel/pid_max"));
  for (let dir = dirname(parent); dir.startsWith(root); dir = dirname(dir))
    capacity = Math.min(capacity, limitIn(join(dir, "pids.max")));
  if (!Number.isFinite(limitIn(file))) writeFileSync(file, String(Math.floor(capacity * CONTAINERS_SHARE)));
  return Math.floor(capacity * TASK_SHARE);
}
