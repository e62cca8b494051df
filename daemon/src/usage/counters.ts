import { readFileSync, statfsSync } from "node:fs";
import { freemem, totalmem } from "node:os";
import { isCreelError, type Millis, Semaphore } from "@creel/shared";
import type { ProcessorTime } from "@creel/shared/gen/cluster/v1/load.ts";
import type { Traffic } from "@creel/shared/gen/cluster/v1/usage.ts";
import type { Container, ContainerStats } from "@creel/shared/gen/engine/v1/container.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { EngineClient } from "@creel/worker";

const ENGINE_TIMEOUT_MS = 3_000;
/** Kept low, so that engine threads remain free for starting containers. */
export const MAX_CONCURRENT = 4;
/** The unit of /proc/stat on all architectures that Creel runs on. */
const TICKS_PER_SECOND = 100;

/** A running container's kernel counters, cumulative since its start. */
export interface ContainerCounters {
  id: string;
  name: string;
  labels: Record<string, string>;
  startedAt: Millis;
  readAt: Millis;
  cpuSeconds: number;
  /** Without inactive page cache, which the kernel can reclaim at any time. */
  memory: number;
  /** Anonymous and shared memory, which the kernel cannot drop as it does page cache. */
  unreclaimable: number;
  memoryLimit: number;
  pids: number;
  traffic: Traffic;
}

/** The calls of the engine that measuring needs. */
export type CountingEngine = Pick<EngineClient["containers"], "list" | "stats" | "connections">;

/** Reads the counters of the running tasks, or of `all` running containers. */
export async function readCounters(engine: CountingEngine, all: boolean): Promise<ContainerCounters[]> {
  const limit = { timeoutMs: ENGINE_TIMEOUT_MS };
  const { containers } = await engine.list({ all: false, labels: all ? {} : { [TASK_LABEL]: "" } }, limit);
  return await readEach(containers, async (container) => {
    const stats = await engine.stats({ id: container.id }, limit);
    return stats.running ? [countersOf(container, stats)] : [];
  });
}

/** The open connections of those containers that have a server, by id. It costs more than the counters, so call it only on demand. */
export async function readConnections(
  engine: CountingEngine,
  containers: { id: string }[],
): Promise<Map<string, number>> {
  const counts = readEach(containers, async ({ id }): Promise<[string, number][]> => {
    const { open } = await engine.connections({ id }, { timeoutMs: ENGINE_TIMEOUT_MS });
    return open === undefined ? [] : [[id, open]];
  });
  // the other measurements are useful without these
  return new Map(await counts.catch(() => []));
}

/** Calls the engine for a few containers at a time, and gives up if it hangs. */
async function readEach<C, T>(containers: C[], call: (container: C) => Promise<T[]>): Promise<T[]> {
  const semaphore = new Semaphore(MAX_CONCURRENT);
  const hung = new AbortController();
  const read = async (container: C): Promise<T[]> => {
    try {
      return await semaphore.run(() => call(container), hung.signal);
    } catch (error) {
      // other errors mean that the container has just exited, or that its runtime hides its sockets
      if (isCreelError(error, "timeout") || isCreelError(error, "engine_unresponsive")) hung.abort(error);
      hung.signal.throwIfAborted();
      return [];
    }
  };
  return (await Promise.all(containers.map(read))).flat();
}

/** One sample of a container's CPU usage, for the usage history, the metrics and the autoscaler. */
export function cpuTimeOf({ cpuTotal, timeNanos }: ContainerStats): ProcessorTime {
  return { seconds: cpuTotal / 1e9, readAt: Number(timeNanos) / 1e6 };
}

function countersOf({ id, name, spec, state }: Container, stats: ContainerStats): ContainerCounters {
  const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);
  const io = (operation: string) =>
    sum(stats.ioBytes.filter((each) => each.operation.toLowerCase() === operation).map(({ value }) => value));
  const cache = stats.memoryDetails.total_inactive_file ?? stats.memoryDetails.inactive_file ?? 0;
  const { seconds: cpuSeconds, readAt } = cpuTimeOf(stats);
  return {
    id,
    name,
    labels: spec?.labels ?? {},
    startedAt: Number(state?.startedNanos ?? 0) / 1e6,
    readAt,
    cpuSeconds,
    memory: cache < stats.memory ? stats.memory - cache : stats.memory,
    unreclaimable: unreclaimableBytes(stats.memoryDetails),
    memoryLimit: stats.memoryLimit,
    pids: stats.pids,
    traffic: {
      networkIn: sum(stats.interfaces.map(({ rxBytes }) => rxBytes)),
      networkOut: sum(stats.interfaces.map(({ txBytes }) => txBytes)),
      diskRead: io("read"),
      diskWrite: io("write"),
    },
  };
}

/** From `memory.stat` of either cgroup version. */
export function unreclaimableBytes(stat: Record<string, number>): number {
  return (stat.total_rss ?? stat.anon ?? 0) + (stat.total_shmem ?? stat.shmem ?? 0);
}

/** The counters of the whole machine. */
export interface MachineCounters {
  cpuSeconds: number;
  memory: number;
  memorySize: number;
  /** Bytes of the data root's file system. Both exclude the blocks reserved for root, as `df`'s percentage does. */
  diskUsed: number;
  diskSize: number;
}

export function readMachine(dataRoot: string): MachineCounters {
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0] = readFileSync("/proc/stat", "latin1")
    .split(/\s+/, 8)
    .slice(1)
    .map(Number);
  const { blocks, bfree, bavail, bsize } = statfsSync(dataRoot);
  return {
    cpuSeconds: (user + nice + system + irq + softirq) / TICKS_PER_SECOND,
    memory: totalmem() - freemem(),
    memorySize: totalmem(),
    diskUsed: (blocks - bfree) * bsize,
    diskSize: (blocks - bfree + bavail) * bsize,
  };
}
