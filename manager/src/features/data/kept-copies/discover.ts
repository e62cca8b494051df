// Finds the volumes and directories that restores, moves and abandoned standby copies have left on the nodes.
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import {
  createdOn,
  isActive,
  keptPlace,
  leavesKeptCopies,
  operationsIn,
  replacementOf,
  replacesData,
} from "../../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { setAsideOn } from "../../base/migrations/set-aside.ts";
import { allInstances, servicesMounting } from "../../volume-inventory/instances.ts";
import { writersOf } from "../../volume-inventory/labels.ts";

/** The kept copies that node reports and operations show, not yet measured. A directory among them may no longer exist. */
export function discoverKeptCopies(view: StoreView): KeptCopy[] {
  const finished = operationsIn(view).filter((each) => replacesData(each) && !isActive(each));
  const found = [...view.nodes().flatMap(reportedBy), ...finished.flatMap((each) => leftBy(view, each))];
  const latest = new Map(found.map((copy) => [copy.id, copy]));
  const isDisposable = ({ originals: [original = ""] }: KeptCopy): boolean => {
    const services = servicesMounting(view, original);
    return services.length > 0 && !services.some((each) => leavesKeptCopies(view, each));
  };
  return [...latest.values()].filter((copy) => isStillKept(view, copy) && !isDisposable(copy));
}

/** Whether a service uses the copy's volume or directory. */
export function isInUse(view: StoreView, { nodeId, name }: KeptCopy): boolean {
  return allInstances(view).some(
    (each) => each.nodeId === nodeId && each.name === name && each.services.length > 0,
  );
}

/** Whether the copy's node was removed. Its record stays, since the machine may join again with the volume. */
export function awaitsMachine(view: StoreView, { nodeId, engineId }: KeptCopy): boolean {
  return Boolean(engineId) && !view.node(nodeId);
}

/** False once the copy is known to be gone, or a service uses it again. */
export function isStillKept(view: StoreView, copy: KeptCopy): boolean {
  const { nodeId, name, standby } = copy;
  const node = view.node(nodeId);
  if (!node || standby) return node !== undefined;
  return !isInUse(view, copy) && (isFolder(name) || !isReady(node) || createdOn(node, name) !== undefined);
}

/** The node's own labels count, since the managers may have forgotten the operation. */
function reportedBy(node: Node): KeptCopy[] {
  return Object.entries(isReady(node) ? setAsideOn(node) : {}).map(([name, original]) => {
    const reason = /\.standby-[^.]+$/.test(name) ? "abandoned" : "replaced";
    return keptPlace(node.id, name, { original, reason, time: (createdOn(node, name) ?? 0) * 1000 });
  });
}

function leftBy(
  view: StoreView,
  { volumes, fromNodeId, toNodeId, stoppedAt, phaseSince }: Operation,
): KeptCopy[] {
  const time = stoppedAt || phaseSince;
  const from = fromNodeId === toNodeId ? undefined : view.node(fromNodeId);
  return volumes.flatMap(({ name, kept, toCreatedAt }) => {
    // a directory that services only read may be part of a project
    const wasData = isFolder(name)
      ? writersOf(servicesMounting(view, name), name).length > 0
      : from && (createdOn(from, name) ?? Infinity) * 1000 < phaseSince;
    const hasReturned = view.volume(name)?.copies.some(({ nodeId }) => nodeId === fromNodeId);
    const isLeft = from && toCreatedAt !== 0 && wasData && !hasReturned && !replacementOf(view, name);
    return [
      ...(isFolder(kept) ? [keptPlace(toNodeId, kept, { original: name, reason: "replaced", time })] : []),
      ...(isLeft ? [keptPlace(fromNodeId, name, { reason: "left", time })] : []),
    ];
  });
}
