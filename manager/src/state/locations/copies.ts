// A `VolumeCopy` is a volume instance: the volume of a given name on one node, identified by its creation time.

import type { Node, NodeDescription, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { MAX_REPORTED_VOLUMES } from "@creel/shared/volume-mounts";
import type { StoreView } from "../store/mod.ts";

/** `createdAt` of a copy whose volume was missing when the managers first recorded it. */
export const LOST = -1;
/** `createdAt` of a volume that is not created yet, or is on a node that does not report the time. */
export const UNKNOWN = 0;

/**
 * Whether a copy's node has it, has no volume of that name, has a different volume of that name, or was removed from the
 * cluster.
 */
export type CopyState = "present" | "missing" | "replaced" | "node removed";

const creationTimeCache = new WeakMap<NodeDescription, Map<string, number>>();

/** When the node's volume of this name was created; undefined if the node reports none. */
export function createdOn({ description }: Node, name: string): number | undefined {
  if (!description) return undefined;
  const read = () =>
    new Map(description.volumes.map((each, i) => [each, description.volumesCreatedAt[i] ?? UNKNOWN]));
  return creationTimeCache.getOrInsertComputed(description, read).get(name);
}

/** Whether any node reports a volume of this name. */
export function existsOnAnyNode(view: StoreView, name: string): boolean {
  return view.nodes().some((node) => createdOn(node, name) !== undefined);
}

/** Whether the node may have volumes that it does not report. */
export function hasUnreportedVolumes({ description }: Node): boolean {
  return (description?.volumes.length ?? 0) >= MAX_REPORTED_VOLUMES;
}

/** The removal of such a volume deletes none of its files. */
export function isStoredByDriver(view: StoreView, name: string, nodeId: string): boolean {
  return view.node(nodeId)?.description?.volumeFacts?.withDriver.includes(name) ?? false;
}

/** Whether the node has the data root on which the copy was made, as far as both are known. */
export function isSameDisk({ engineId }: VolumeCopy, { description }: Node): boolean {
  return engineId === "" || !description?.engineId || engineId === description.engineId;
}

/** Whether a service that has used the copy still mounts the volume. If not, a removal of the volume is taken as intentional. */
export function isNeeded(view: StoreView, name: string, copy: VolumeCopy): boolean {
  return [...new Set(Object.values(copy.users))].some((id) =>
    policyOf(view.service(id)?.spec).data.volumes.some(({ source }) => source === name || isTemplate(source)),
  );
}

/** Compares a copy with what its node reports. */
export function stateOf(view: StoreView, name: string, copy: VolumeCopy): CopyState {
  const node = view.node(copy.nodeId);
  if (!node) return "node removed";
  const found = createdOn(node, name);
  if (!copy.settled || (copy.createdAt === UNKNOWN && !isNeeded(view, name, copy))) return "present";
  // The node itself checks a volume that it does not report.
  if (found === undefined)
    return hasUnreportedVolumes(node) && isSameDisk(copy, node) ? "present" : "missing";
  const isSame = found === copy.createdAt || found === UNKNOWN || copy.createdAt === UNKNOWN;
  return isSame ? "present" : "replaced";
}

/** Returns the copy with this node's id and host name. */
export function onNode<T extends object>(
  copy: T,
  { id, description }: Node,
): T & Pick<VolumeCopy, "nodeId" | "hostname"> {
  return { ...copy, nodeId: id, hostname: hostnameOf({ id, description }) };
}

/** A copy that a task is about to use or create on the node. */
export function newCopy(node: Node): VolumeCopy {
  return onNode({ engineId: "", createdAt: UNKNOWN, settled: false, users: {} }, node);
}
