// Simulates a node failure and its failovers on a copy of the store.

import { type Millis, messageOf } from "@creel/shared";
import { type Node, NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { ClusterSimulation } from "../../../feature.ts";
import { standbyOf } from "../../../state/locations/mod.ts";
import { isDown, isReady, type StoreView } from "../../../state/store/mod.ts";
import { type FailoverGroup, failoverGroups } from "../../data/failover/policy.ts";
import { type Blocker, blockerOf } from "../../data/failover/readiness.ts";
import { switchOver } from "../../data/volume-operations/volume-holds.ts";
import { chooseTarget, requireTarget } from "../../volume-inventory/targets.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";

/** The cluster's state after it has reacted to the node failure. */
export interface FailureSimulation {
  view: StoreView;
  /** Whether a majority of the managers is left. Otherwise nothing reacts. */
  hasMajority: boolean;
  /** The node's data that fails over. */
  failedOver: Set<VolumeInstance>;
  /** The instances that have the failover label but would not fail over, with the reason. */
  blockers: Map<VolumeInstance, Blocker>;
  /** The images that no registry or other node has. */
  lostImages?: Set<string>;
}

/** Kills the node in `dryRun`, which has the state `before`. */
export async function simulateNodeFailure(
  before: StoreView,
  dryRun: ClusterSimulation,
  node: Node,
  now: Millis,
): Promise<FailureSimulation> {
  const managers = before.nodes().filter(({ manager }) => manager);
  const hasMajority =
    2 * managers.filter((each) => each.id !== node.id && !isDown(each)).length > managers.length;
  const result: FailureSimulation = { view: before, hasMajority, failedOver: new Set(), blockers: new Map() };
  if (!hasMajority) return result;
  await dryRun.loseNode(node);
  for (const group of failoverGroups(before).filter(({ nodeId }) => nodeId === node.id)) {
    const blocker = blockerOf(before, group, now) ?? (await failOver(dryRun, group, now));
    for (const instance of group.instances)
      if (blocker) result.blockers.set(instance, blocker);
      else result.failedOver.add(instance);
  }
  return { ...result, view: dryRun.view };
}

async function failOver(
  dryRun: ClusterSimulation,
  { instances, nodeId: fromNodeId, volumes: names }: FailoverGroup,
  now: Millis,
): Promise<Blocker | undefined> {
  let toNodeId = standbyOf(dryRun.view, instances[0])?.nodeId ?? "";
  try {
    if (isReady(dryRun.view.node(toNodeId))) requireTarget(dryRun.view, toNodeId, instances, now);
    else toNodeId = chooseTarget(dryRun.view, instances, now);
  } catch (error) {
    return { cause: messageOf(error), fix: NEEDS_CAPACITY };
  }
  const description = NodeDescription.fromPartial(dryRun.view.node(toNodeId)?.description ?? {});
  for (const name of names) {
    description.volumes.push(name);
    description.volumesCreatedAt.push(now);
  }
  dryRun.apply([
    {
      kind: {
        $case: "setNodeStatus",
        value: { nodeId: toNodeId, status: undefined, description, dataPathAddr: "" },
      },
    },
  ]);
  const volumes = names.map((name) => ({ name, toCreatedAt: now }));
  const restore = Operation.fromPartial({
    kind: "restore",
    fromNodeId,
    toNodeId,
    volumes,
    snapshot: { method: "standby" },
  });
  // one round for the volumes, and one for each folder
  for (const _ of names)
    dryRun.apply(switchOver({ view: dryRun.view, operation: restore, now }).actions ?? []);
  await dryRun.settle();
  return undefined;
}

/** The fix for a task that no node can run. */
export const NEEDS_CAPACITY = "add a node, lower reservations, or loosen placement constraints";
