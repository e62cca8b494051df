// Members have a volume each: the copies of one name on different nodes.
import { minOf } from "@creel/shared";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { createdOn, newCopy } from "../../state/locations/mod.ts";
import { acceptsTasks, occupiesNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { fitsSpec } from "./filters.ts";

/** The slot whose data a copy is. Replicas may have shared it before they became members: then it is the first one's. */
export function ownerOf({ users }: VolumeCopy, { spec }: Service): number | undefined {
  const prefix = `${spec.name}.`;
  const slots = Object.keys(users)
    .filter((user) => user.startsWith(prefix))
    .map((user) => Number(user.slice(prefix.length)))
    .filter(Number.isInteger);
  return slots.length > 0 ? minOf(slots) : undefined;
}

/**
 * Where a member without a copy of its own may start. `data`: volumes of that name which no member has, as after a restore. Without
 * such, `nodes`: those without another member's.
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
  // one that is not settled belongs to a task that has only just got its node
  const unowned = copies.filter((copy) => copy.settled && ownerOf(copy, service) === undefined);
  const isFree = ({ nodeId }: VolumeCopy) =>
    !view.recordsOnNode(nodeId).some((other) => other.serviceId === service.id && isOtherMember(other, task));
  const coming = copies
    .filter((copy) => !copy.settled && isFree(copy))
    .flatMap(({ nodeId }) => view.node(nodeId) ?? []);
  return { data: [...unowned, ...unrecorded.map(newCopy)].filter(isFree), nodes: [...nodes, ...coming] };
}

const isOtherMember = (other: TaskRecord, task: TaskRecord): boolean =>
  other.slot !== task.slot && occupiesNode(other);
