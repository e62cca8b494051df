// Whether the machine of a node that is down still runs. paths/reachability.ts records it.

import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { FAILOVERS, LEASES } from "@creel/shared/kinds/failover";
import { NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import { isUnderLease } from "@creel/shared/leases";
import { hasLeft, isDown, isDrained, isShuttingDown } from "./node-state.ts";
import type { TaskRecord } from "./task-row.ts";
import type { StoreView } from "./view.ts";

/** Whether a node without heartbeats responds to pings on the overlay network. Undefined until that has been tested. */
export function answersPings(view: StoreView, nodeId: string): boolean | undefined {
  const { answersPings: result, testedStatus } = view.of(NODE_TROUBLES).get(nodeId) ?? {};
  // a response during an earlier outage says nothing about this one
  return result && testedStatus !== view.node(nodeId)?.status?.since ? undefined : result;
}

/** Whether the node is down, but its containers and published ports may still work. Draining it overrides this. */
export function mayStillServe(view: StoreView, node: Node): boolean {
  if (!isDown(node) || hasLeft(node) || isDrained(node) || isShuttingDown(node)) return false;
  return answersPings(view, node.id) !== false;
}

/** The tasks that presumably still run on a node that is down but responds to pings. Its own published ports lead to them. */
export function unmanagedTasks(view: StoreView, nodeId: string): TaskRecord[] {
  const node = view.node(nodeId);
  if (!node || !isDown(node) || isShuttingDown(node) || !answersPings(view, nodeId)) return [];
  const fenced = { volumes: fencedVolumes(view, nodeId) };
  return view
    .recordsOnNode(nodeId)
    .filter(
      ({ state, spec }) =>
        state === TaskState.TASK_STATE_RUNNING && !isUnderLease(fenced, spec.container.mounts),
    );
}

/** The volumes whose writers have stopped for an automatic failover. */
function fencedVolumes(view: StoreView, nodeId: string): string[] {
  const [leases, failovers] = [view.of(LEASES).list(), view.of(FAILOVERS).list()];
  return [
    ...leases.flatMap((lease) => (lease.nodeId === nodeId && lease.state === "revoked" ? lease.volumes : [])),
    ...failovers.flatMap(({ fromNodeId, volumes }) =>
      fromNodeId === nodeId ? volumes.map(({ name }) => name) : [],
    ),
  ];
}
