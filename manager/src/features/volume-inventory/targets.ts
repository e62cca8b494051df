// Chooses and validates the target node of a volume move or restore.

import { conflict, type Millis, type NonEmpty } from "@creel/shared";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { placeText } from "@creel/shared/places";
import { joinedServices } from "@creel/shared/stack";
import { explainTask } from "../../orchestration/scheduler/mod.ts";
import { isActive, Locations, operationsIn } from "../../state/locations/mod.ts";
import { placeBlockingRestore } from "../../state/locations/places.ts";
import { acceptsTasks, isLive, isReady, type StoreView } from "../../state/store/mod.ts";
import type { VolumeInstance } from "./volume-instance.ts";

type VolumeRequirements = Pick<VolumeInstance, "name" | "services" | "nodeId">;

/** Throws unless the node can get these volumes, and run their services. */
export function requireTarget(
  view: StoreView,
  nodeId: string,
  volumes: NonEmpty<VolumeRequirements>,
  now: Millis,
): void {
  const message = rejectionReason(view, view.requireNode(nodeId), volumes, now);
  if (message) throw conflict(message);
}

/** Picks the least loaded other node that can host these volumes. */
export function chooseTarget(view: StoreView, volumes: NonEmpty<VolumeRequirements>, now: Millis): string {
  const arriving = operationsIn(view).filter(isActive);
  const load = ({ id }: Node) =>
    view.recordsOnNode(id).filter(isLive).length + arriving.filter(({ toNodeId }) => toNodeId === id).length;
  const nodes = view.nodes().filter((node) => acceptsTasks(node) && node.id !== volumes[0].nodeId);
  const reasons: string[] = [];
  for (const node of nodes.sort((a, b) => load(a) - load(b))) {
    const text = rejectionReason(view, node, volumes, now);
    if (!text) return node.id;
    reasons.push(text);
  }
  const cause = reasons.slice(0, 3).join("; ") || "no other node is active";
  throw conflict(`no node can get volume ${volumes[0].name}: ${cause}`);
}

function rejectionReason(
  view: StoreView,
  node: Node,
  volumes: NonEmpty<VolumeRequirements>,
  now: Millis,
): string | undefined {
  const name = hostnameOf(node);
  if (!isReady(node)) return `${name} is down`;
  const [place] = volumes.flatMap((volume) => placeBlockingRestore(node, volume.name) ?? []);
  if (place) return placeText(place, name);
  const taken = volumes.find((volume) =>
    Locations.of(view)
      .copiesOf(volume.name)
      .some(({ nodeId }) => nodeId === node.id),
  );
  if (taken) return `${name} has a volume ${taken.name} with the data of other tasks`;
  const services = new Set(volumes.flatMap((volume) => volume.services));
  const runsElsewhere = (other: Service | undefined) =>
    other &&
    !services.has(other) &&
    !view.recordsOfService(other.id).some((task) => isLive(task) && task.nodeId === node.id);
  for (const { id, spec, ports } of services) {
    const joined = joinedServices(spec.task?.container).find((other) =>
      runsElsewhere(view.serviceByName(other)),
    );
    // If the source node is down, the other service is rescheduled anyway.
    if (joined && isReady(view.node(volumes[0].nodeId)))
      return `service ${spec.name} must run on the same node as ${joined}, which is not on ${name}`;
    if (!acceptsTasks(node))
      return `${name} is drained or paused, so service ${spec.name} could not run there`;
    const task = { ...Task.fromPartial({ serviceId: id, nodeId: node.id }), spec: spec.task, ports };
    const [refused] = explainTask(view, task, now).refused;
    if (refused) return `service ${spec.name} could not run on ${name}: ${refused.text}`;
  }
  return undefined;
}
