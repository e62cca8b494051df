// The order in which tasks choose their nodes: those with the fewest suitable nodes first, then the largest.
import type { TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeInfo } from "./node-info.ts";

/** How hard a task is to place. */
export interface Needs {
  suitableNodes: number;
  /** Its shares of the cluster's CPUs and memory, the larger one first. */
  size: [number, number];
}

/** Returns a function that measures tasks by these nodes. */
export function sizesIn(infos: NodeInfo[]): (spec: TaskSpec) => Needs["size"] {
  let [cpus, memory] = [1, 1];
  for (const { node } of infos) {
    cpus += node.description?.resources?.nanoCpus ?? 0;
    memory += node.description?.resources?.memoryBytes ?? 0;
  }
  return ({ reservations }) => {
    const [a, b] = [(reservations?.nanoCpus ?? 0) / cpus, (reservations?.memoryBytes ?? 0) / memory];
    return a > b ? [a, b] : [b, a];
  };
}

/** Negative if `a` chooses first. */
export function byNeeds(a: Needs, b: Needs): number {
  return a.suitableNodes - b.suitableNodes || b.size[0] - a.size[0] || b.size[1] - a.size[1];
}
