// The checks with which a node's engine would refuse a task's container. They mirror container/spec/resource_limits.rs and runtimes.rs
// in runtime-native/engine/src.
import type { Node, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

const MIN_MEMORY = 6 << 20;
/** Every engine takes this name for its own runtime. */
const RUNC_SHIM = "io.containerd.runc.v2";

/** What a task asks of its node's engine. Empty values ask for nothing. */
export interface EngineNeeds {
  cpus: string;
  memoryNodes: string;
  runtime: string;
  /** Why no engine accepts its memory limits. */
  memoryError: string;
}

/** Undefined if every engine accepts the spec. */
export function engineNeedsOf(spec: TaskSpec): EngineNeeds | undefined {
  const { runOptions, cpusetMems: memoryNodes = "" } = spec.container;
  const [cpus, runtime] = [runOptions?.cpusetCpus ?? "", runOptions?.runtime ?? ""];
  const memoryError = memoryErrorOf(spec);
  return cpus || memoryNodes || runtime || memoryError
    ? { cpus, memoryNodes, runtime, memoryError }
    : undefined;
}

function memoryErrorOf({ limits, reservations, container: { runOptions } }: TaskSpec): string {
  const limit = limits?.memory ?? 0;
  const reserved = runOptions?.memoryReservation ?? reservations?.memoryBytes ?? 0;
  const withSwap = runOptions?.memorySwap ?? 0;
  if ((limit > 0 && limit < MIN_MEMORY) || (reserved > 0 && reserved < MIN_MEMORY))
    return "needs a memory limit and reservation of at least 6 MiB";
  if (withSwap > 0 && (limit === 0 || limit > withSwap))
    return "needs a memory limit of at most its memswap_limit";
  return limit > 0 && reserved > limit ? "needs a memory limit of at least its mem_reservation" : "";
}

/** Why the node's engine would refuse the task; undefined if it would not, or if the node does not report enough. */
export function whyRefused(needs: EngineNeeds | undefined, { description }: Node): string | undefined {
  if (!needs) return undefined;
  const { cpus = "", memoryNodes = "", runtimes = [] } = description?.resources?.limits ?? {};
  if (needs.memoryError) return needs.memoryError;
  if (needs.runtime && runtimes.length > 0 && ![RUNC_SHIM, ...runtimes].includes(needs.runtime))
    return `needs the runtime ${needs.runtime}`;
  if (!isSubset(needs.cpus, cpus)) return `needs the CPUs ${needs.cpus} (cpuset), and the node has ${cpus}`;
  return isSubset(needs.memoryNodes, memoryNodes)
    ? undefined
    : `needs the memory nodes ${needs.memoryNodes} (cpuset_mems), and the node has ${memoryNodes}`;
}

/** For lists such as `0-2,7`. The kernel joins adjacent numbers, so each wanted range lies within one of its own. */
function isSubset(wanted: string, present: string): boolean {
  const rangesOf = (list: string): number[][] =>
    list
      .split(",")
      .filter(Boolean)
      .map((range) => range.split("-").map(Number));
  const ranges = rangesOf(present);
  return (
    ranges.length === 0 ||
    rangesOf(wanted).every(([first = 0, last = first]) =>
      ranges.some(([low = 0, high = low]) => low <= first && first <= last && last <= high),
    )
  );
}
