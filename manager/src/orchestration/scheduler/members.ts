// Volume placement for members. Each member has its own instance of a named volume, on a different node.
import { minOf } from "@creel/shared";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { createdOn, newCopy } from "../../state/locations/mod.ts";
import { acceptsTasks, occupiesNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { fitsSpec } from "./filters.ts";

/** The slot that owns a volume instance. If replicas shared it before they became members, the lowest slot owns it. */
export function ownerOf({ users }: VolumeCopy, { spec }: Service): number | undefined {
  const prefix = `${spec.name}.`;
  const slots = Object.keys(users)
    .filter((user) => user.startsWith(prefix))
    .map((user) => Number(user.slice(prefix.length)))
    .filter(Number.isInteger);
  return slots.length > 0 ? minOf(slots) : undefined;
}

/**
 * Where a member without its own volume instance may start. `data` lists unowned instances, as after a restore, and is
 * preferred. `nodes` is the fallback: nodes without another member's instance.
 */
export function placesForNewMember(
  view: StoreView,
  name: string,
  { service, task }: { service: Service; task: TaskRecord },
  copies: VolumeCopy[],
): { data: VolumeCopy[]; nodes: Node[] } {
  const nodes = view.nodes().filter(({ id }) => !copies.some(({ nodeId }) => nodeId === id));
  const unrecorded = nodes.filter(
    (node) => createdOn(node, name) !== undefined && acceptsTasks(node) && fitsSpec(task.spec, node),
  );
  // an unsettled instance belongs to a task that was only just assigned
  const unowned = copies.filter((copy) => copy.settled && ownerOf(copy, service) === undefined);
  const isFree = ({ nodeId }: VolumeCopy) =>
    !view.recordsOnNode(nodeId).some((other) => other.serviceId === service.id && isOtherMember(other, task));
  const withUnsettledCopy = copies
    .filter((copy) => !copy.settled && isFree(copy))
    .flatMap(({ nodeId }) => view.node(nodeId) ?? []);
  return {
    data: [...unowned, ...unrecorded.map(newCopy)].filter(isFree),
    nodes: [...nodes, ...withUnsettledCopy],
  };
}

const isOtherMember = (other: TaskRecord, task: TaskRecord): boolean =>
  other.slot !== task.slot && occupiesNode(other);
