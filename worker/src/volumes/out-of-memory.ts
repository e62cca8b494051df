// The OOM killer takes the programs of backups first. Their errors must say so, rather than blame the data.
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import type { CreelError } from "@creel/shared";
import { failure, type VolumeEnvironment } from "./environment.ts";

/** The error for a program that the OOM killer has taken. */
export function outOfMemory(what: string): CreelError {
  return failure(`${what} was killed on ${hostname()}: out of memory`);
}

/** How many processes the kernel has killed for memory since it booted. For programs without a cgroup of their own. */
export function oomKillCount(): number {
  return Number(/^oom_kill (\d+)$/m.exec(readFileSync("/proc/vmstat", "utf8"))?.[1] ?? 0);
}

/** Throws if the OOM killer has taken a process of the container. */
export async function throwIfOomKilled(
  { engine }: Pick<VolumeEnvironment, "engine">,
  id: string,
  what: string,
): Promise<void> {
  // the caller has an error of its own to report
  const container = await engine.containers.inspect({ id }).catch(() => undefined);
  if (container?.state?.oomKilled) throw outOfMemory(what);
}
