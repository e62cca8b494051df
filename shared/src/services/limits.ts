// The resource limits of tasks, and what nodes make of them.
import type { NodeDescription, NodeLimits, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { InfoReply, SupportedLimits } from "../gen/creel/engine/v1/engine.ts";

interface LimitKind {
  /** Its name in `NodeLimits.unenforced`, and the engine's flag. */
  name: keyof SupportedLimits;
  /** For messages. */
  text: string;
  isSet(spec: TaskSpec): unknown;
}

const KINDS: readonly LimitKind[] = [
  { name: "memory", text: "memory limit", isSet: ({ limits }) => limits?.memory },
  { name: "swap", text: "swap limit", isSet: ({ container }) => (container.runOptions?.memorySwap ?? 0) > 0 },
  { name: "cpuQuota", text: "CPU limit", isSet: ({ limits }) => limits?.nanoCpus },
  { name: "cpuShares", text: "CPU shares", isSet: ({ container }) => container.runOptions?.cpuShares },
  {
    name: "cpuset",
    text: "cpuset",
    isSet: ({ container }) => container.runOptions?.cpusetCpus || container.cpusetMems,
  },
  { name: "pids", text: "process limit", isSet: ({ limits }) => (limits?.pidsLimit ?? 0) > 0 },
];

/** What a node reports of its engine. */
export function nodeLimitsOf({ limits, runtimes }: Pick<InfoReply, "limits" | "runtimes">): NodeLimits {
  return {
    unenforced: KINDS.filter(({ name }) => limits?.[name] === false).map(({ name }) => name),
    cpus: limits?.onlineCpus ?? "",
    memoryNodes: limits?.onlineMemoryNodes ?? "",
    runtimes,
  };
}

/** The spec's limits that have no effect on the node, such as `memory limit`. */
export function unenforcedLimits(spec: TaskSpec, node: NodeDescription | undefined): string[] {
  const unenforced = node?.resources?.limits?.unenforced ?? [];
  return KINDS.filter(({ name, isSet }) => unenforced.includes(name) && isSet(spec)).map(({ text }) => text);
}

/** The task's CPU limit on the node, in billionths; 0: none. A limit is a ceiling, so a smaller node lowers it. */
export function cpuLimitOn({ limits }: TaskSpec, node: NodeDescription | undefined): number {
  return Math.min(limits?.nanoCpus ?? 0, node?.resources?.nanoCpus || Number.POSITIVE_INFINITY);
}

/** The limits that can change while a container runs. For each, 0 means that it is not set, and -1 that there is none. */
export interface LiveLimits {
  nanoCpus: number;
  memory: number;
  memorySwap: number;
  pidsLimit: number;
}

export function liveLimitsOf({ limits, container }: TaskSpec): LiveLimits {
  const { nanoCpus = 0, memory = 0, pidsLimit = 0 } = limits ?? {};
  return { nanoCpus, memory, memorySwap: container.runOptions?.memorySwap ?? 0, pidsLimit };
}

/** Whether a limit is certainly higher. One that is not set may stand for a default of the node. */
export function isRaised(from: number, to: number): boolean {
  return to === -1 ? from !== -1 : from > 0 && to > from;
}
