// Finds the service data on a node, and moves its volumes to other nodes.

import type { Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeDrain } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { isNodeData, nodesWithPath, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { type NodeData, type NodeDirectory, pinningPath } from "@creel/shared/retirement";
import { isActive, operationsIn, replacementText, replacesData } from "../../../state/locations/mod.ts";
import { isAwaited, isLive, isPerNode, isReady, type StoreView, stackOf } from "../../../state/store/mod.ts";
import type { Progress, Round } from "../../base/procedures/procedure.ts";
import { describeKeptCopy, keptCopiesIn } from "../../data/kept-copies/report.ts";
import { allRecordedInstances, isPerNodeInstance } from "../../volume-inventory/instances.ts";
import { abortOperation, assignOperationIds, moveOf } from "../../volume-inventory/operations.ts";

/** The volumes with the data of services. Those of global services belong to the node. */
function movableVolumes(view: StoreView, nodeId: string): string[] {
  return allRecordedInstances(view)
    .filter((each) => each.nodeId === nodeId && !isPerNodeInstance(each))
    .map(({ name }) => name);
}

/** The recorded directories that pin a service to the node. */
function pinnedDirectories(view: StoreView, service: Service, nodeId: string): NodeDirectory[] {
  if (isPerNode(service) || policyOf(service.spec).data.isCache) return [];
  const recorded = (view.of(STACK_RECORDS).get(stackOf(service) ?? "")?.paths ?? [])
    .filter(isNodeData)
    .map((each) => ({ ...each, nodeIds: nodesWithPath(each) }));
  const runsThere = view.recordsOfService(service.id).some((task) => task.nodeId === nodeId && isLive(task));
  return service.spec.task.container.mounts.flatMap(({ source }) => {
    const pinnedBy = pinningPath(recorded, source, { nodeId, runsThere });
    return pinnedBy ? { service: service.spec.name, path: source, pinnedBy } : [];
  });
}

/** The data of services that is on the node, except what a retirement that began at `since` has left behind by moving it. */
export function dataOn(view: StoreView, node: Node, since: Millis = Infinity): NodeData {
  const copies = keptCopiesIn(view).filter(
    ({ nodeId, reason, time }) => nodeId === node.id && !(reason === "left" && time >= since),
  );
  return {
    hostname: hostnameOf(node),
    isReady: isReady(node),
    volumes: movableVolumes(view, node.id),
    directories: view.services().flatMap((service) => pinnedDirectories(view, service, node.id)),
    keptCopies: copies.map((copy) => describeKeptCopy(view, copy)),
  };
}

/** Moves the volumes to other nodes, one after the other. */
export function moveVolumes({ view, data: { request, moveId }, now }: Round<NodeDrain>): Progress<NodeDrain> {
  const own = view.of(OPERATIONS).get(moveId);
  if (own) return followMove(view, own);
  const other = operationsIn(view).find(
    (each) =>
      isActive(each) && replacesData(each) && [each.fromNodeId, each.toNodeId].includes(request.nodeId),
  );
  if (other) return { waiting: replacementText(view, other) };
  const [name] = movableVolumes(view, request.nodeId);
  if (name === undefined) return {};
  if (view.nodes().some(isAwaited)) return { waiting: "waiting for the nodes to reconnect" };
  const { ids, writes } = assignOperationIds(view, [moveOf(view, name, { from: request.nodeId }, now)], now);
  return { waiting: `moving volume ${name}`, writes, data: { moveId: ids[0] } };
}

function followMove(view: StoreView, move: Operation): Progress<NodeDrain> {
  const { phase, message, stoppedFor } = move;
  const names = move.volumes.map(({ name }) => name).join(", ");
  if (phase === Phase.PHASE_FAILED) return { failure: `${names}: move failed: ${message}` };
  if (isActive(move)) {
    const waitsForMember = phase === Phase.PHASE_STOPPING && message !== "";
    const waiting = message ? `${names}: ${message}` : replacementText(view, move);
    return { waiting, notes: waitsForMember ? [waiting] : [] };
  }
  const downtime = stoppedFor > 0 ? `; its tasks were stopped for ${(stoppedFor / 1000).toFixed(1)} s` : "";
  return { waiting: "", notes: [`${names}: ${message}${downtime}`], data: { moveId: "" } };
}

/** Cancels the current move, unless it has begun to switch over. */
export function cancelMove({ view, data, now }: Round<NodeDrain>): ObjectWrite[] {
  const move = view.of(OPERATIONS).get(data.moveId);
  return move ? abortOperation(move, "it was cancelled", now) : [];
}
