// A standby copy may be the last one of its data, so it is deleted only if the data is known to be elsewhere, or its owner has removed it.

import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { isCopyOf, operationsIn, replacementOf, standbyOf } from "../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../state/store/mod.ts";
import { directoryInstances } from "../backups/directories.ts";
import { allInstances } from "../backups/inventory.ts";
import { writersOf } from "../backups/labels.ts";
import { currentCopy, type StandbyGroup } from "./groups.ts";

/** "set-aside" drops the copy's record, but retains its data on the node. */
export type Disposal = "keep" | "set-aside" | "delete";

/** The most conservative disposal of any of the copy's source volumes. */
export function disposalOf(view: StoreView, copy: StandbyCopy, groups: StandbyGroup[]): Disposal {
  if (groups.some((group) => currentCopy(view, group)?.id === copy.id)) return "keep";
  if (copy.sources.some(({ name }) => replacementOf(view, name))) return "keep";
  if (copy.generation === "" || !view.node(copy.nodeId)) return "delete";
  const needed = copy.sources.filter(({ name }) => !isSpare(view, copy, name));
  const disposals = (needed.length > 0 ? needed : copy.sources).map(({ name }) =>
    disposalOfSource(view, copy, name, groups),
  );
  return (["keep", "set-aside"] as const).find((disposal) => disposals.includes(disposal)) ?? "delete";
}

/** A failover does not restore a read-only directory that the standby node has itself. */
function isSpare(view: StoreView, { nodeId }: StandbyCopy, name: string): boolean {
  const own = directoryInstances(view).find((each) => each.name === name && each.nodeId === nodeId);
  return own?.state === "present" && writersOf(own.services, name).length === 0;
}

function disposalOfSource(
  view: StoreView,
  copy: StandbyCopy,
  name: string,
  groups: StandbyGroup[],
): Disposal {
  const named = allInstances(view).filter((each) => each.name === name);
  const original = named.find((each) => isCopyOf(copy, each));
  if (original) {
    const isWanted = groups.some(({ instances }) => instances.includes(original));
    const isNewest = standbyOf(view, original)?.id === copy.id;
    return original.state !== "present" || (isWanted && isNewest) ? "keep" : "delete";
  }
  const wasMovedOrRestored = operationsIn(view).some(
    ({ kind, fromNodeId, phaseSince, volumes }) =>
      fromNodeId === copy.sourceNodeId &&
      phaseSince >= copy.time &&
      volumes.some(
        (each) =>
          each.name === name &&
          each.toCreatedAt !== 0 &&
          (kind === "move" || (each.points?.reached ?? 0) >= copy.time),
      ),
  );
  const wasRemoved = named.length === 0 && isReady(view.node(copy.sourceNodeId));
  return wasMovedOrRestored || wasRemoved ? "delete" : "set-aside";
}
