// Makes a lab as small as a cheap VM. The limits also protect this machine from a test's runaway processes.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";

const ROOT = "/sys/fs/cgroup";
const IS_V2 = existsSync(join(ROOT, "cgroup.controllers"));
const CONTROLLERS = IS_V2 ? [""] : ["memory", "pids"];

const fileOf = (cgroup: string, name: string): string =>
  join(ROOT, IS_V2 ? "" : name.split(".")[0], cgroup, name);

/** Limits a cgroup's memory, without swap; undefined lifts the limit. */
export function limitMemory(cgroup: string, bytes: number | undefined): void {
  writeFileSync(
    fileOf(cgroup, IS_V2 ? "memory.max" : "memory.limit_in_bytes"),
    String(bytes ?? (IS_V2 ? "max" : -1)),
  );
  const swap = fileOf(cgroup, IS_V2 ? "memory.swap.max" : "memory.swappiness");
  if (existsSync(swap)) writeFileSync(swap, "0");
}

/** The bytes of a cgroup's processes and tmpfs files, without caches that the kernel can drop. */
export function usedMemory(cgroup: string): number {
  const stat = readFileSync(fileOf(cgroup, "memory.stat"), "utf8");
  const counters = stat.matchAll(IS_V2 ? /^(?:anon|shmem) (\d+)$/gm : /^total_(?:rss|shmem) (\d+)$/gm);
  return counters.reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

/** The number of a cgroup's processes and threads. */
export function usedPids(cgroup: string): number {
  return Number(readFileSync(fileOf(cgroup, "pids.current"), "utf8"));
}

/** Reboots the lab's only node within limits that its daemons and containers share. */
export async function confine(lab: Lab, limits: { memory: number; pids: number }): Promise<void> {
  const lines = readFileSync("/proc/self/cgroup", "utf8")
    .split("\n")
    .map((line) => line.split(":"));
  const own = CONTROLLERS.map((name) => join(ROOT, name, lines.find((line) => line[1] === name)?.[2] ?? ""));
  const host = CONTROLLERS.map((name) => join(ROOT, name, lab.cgroup, "host"));
  const enter = (dirs: string[]): void => {
    for (const dir of dirs) writeFileSync(join(dir, "cgroup.procs"), String(process.pid));
  };
  for (const dir of host) mkdirSync(dir, { recursive: true });
  if (IS_V2)
    for (const cgroup of ["", lab.cgroup])
      writeFileSync(join(ROOT, cgroup, "cgroup.subtree_control"), "+memory +pids");
  limitMemory(lab.cgroup, limits.memory);
  writeFileSync(fileOf(lab.cgroup, "pids.max"), String(limits.pids));
  // memory is charged where it is allocated, so the node has to start in the cgroup
  enter(host);
  await lab.restart("node1").finally(() => enter(own));
}

/** A shell command that holds `megabytes` of memory until it is killed. */
export const holdMemory = (megabytes: number): string =>
  `dd if=/dev/zero bs=${megabytes}M count=1 | sleep 100000`;

/** A Dockerfile whose workers hold 200 MB each until one of them dies. Its shell exits with 0 even so. */
export const hungryDockerfile = (workers: number): string => `FROM busybox
RUN for i in $(seq ${workers}); do (dd if=/dev/zero bs=200M count=1; touch /died) | sleep 100000 & done; until test -e /died; do sleep 1; done
`;
