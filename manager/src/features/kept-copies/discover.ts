// Finds the volumes and directories that restores, moves and abandoned standby copies have left on the nodes.
import { createHash } from "node:crypto";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import { createdOn, isActive, operationsIn, replacementOf, replacesData } from "../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../state/store/mod.ts";
import { allInstances, servicesMounting } from "../backups/inventory.ts";
import { writersOf } from "../backups/labels.ts";

const KEPT_VOLUME = /^(.+)\.(?:(replaced)-\d{8}-\d{6}(?:-\d+)?|standby-[\da-f]{12})$/;

export function keptCopyId(nodeId: string, name: string): string {
  return createHash("sha256").update(`${nodeId} ${name}`).digest("hex").slice(0, 12);
}

/** The kept copies that node reports and operations show, not yet measured. A directory among them may no longer exist. */
export function discoverKeptCopies(view: StoreView): KeptCopy[] {
  const finished = operationsIn(view).filter((each) => replacesData(each) && !isActive(each));
  const found = [...view.nodes().flatMap(namedAsKept), ...finished.flatMap((each) => leftBy(view, each))];
  const latest = new Map(found.map((copy) => [copy.id, copy]));
  return [...latest.values()].filter((copy) => isReady(view.node(copy.nodeId)) && isStillKept(view, copy));
}

/** False once the copy is known to be gone, or a service uses it again. */
export function isStillKept(view: StoreView, { nodeId, name, standby }: KeptCopy): boolean {
  const node = view.node(nodeId);
  if (!node || standby) return node !== undefined;
  if (
    allInstances(view).some(
      (each) => each.nodeId === nodeId && each.name === name && each.services.length > 0,
    )
  )
    return false;
  return isFolder(name) || !isReady(node) || createdOn(node, name) !== undefined;
}

function keptCopy(
  nodeId: string,
  name: string,
  original: string,
  rest: Pick<KeptCopy, "reason" | "time">,
): KeptCopy {
  return KeptCopy.fromPartial({
    id: keptCopyId(nodeId, name),
    nodeId,
    name,
    originals: [original],
    bytes: -1,
    ...rest,
  });
}

function namedAsKept(node: Node): KeptCopy[] {
  return (node.description?.volumes ?? []).flatMap((name) => {
    const [, original, isReplaced] = KEPT_VOLUME.exec(name) ?? [];
    if (!original) return [];
    const time = (createdOn(node, name) ?? 0) * 1000;
    return keptCopy(node.id, name, original, { reason: isReplaced ? "replaced" : "abandoned", time });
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
      : from && (createdOn(from, name) ?? 0) * 1000 < phaseSince;
    const isLeft = from && toCreatedAt !== 0 && wasData && !replacementOf(view, name);
    return [
      ...(isFolder(kept) ? [keptCopy(toNodeId, kept, name, { reason: "replaced", time })] : []),
      ...(isLeft ? [keptCopy(fromNodeId, name, name, { reason: "left", time })] : []),
    ];
  });
}
