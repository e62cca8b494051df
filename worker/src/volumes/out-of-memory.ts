// The OOM killer targets backup programs first. Their errors must say so, rather than blame the data.
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import type { CreelError } from "@creel/shared";
import { permanentError, type VolumeEnvironment } from "./environment.ts";

export function outOfMemory(what: string): CreelError {
  return permanentError(`${what} was killed on ${hostname()}: out of memory`);
}

/** The number of OOM kills since boot. Used for programs without a cgroup of their own. */
export function oomKillCount(): number {
  return Number(/^oom_kill (\d+)$/m.exec(readFileSync("/proc/vmstat", "utf8"))?.[1] ?? 0);
}

/** Throws if a process of the container was OOM-killed. */
export async function throwIfOomKilled(
  { engine }: Pick<VolumeEnvironment, "engine">,
  id: string,
  what: string,
): Promise<void> {
  // the caller has an error of its own to report
  const container = await engine.containers.inspect({ id }).catch(() => undefined);
  if (container?.state?.oomKilled) throw outOfMemory(what);
}
