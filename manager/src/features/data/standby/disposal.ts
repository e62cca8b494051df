// A standby copy may be the last one of its data, so it is deleted only if the data is known to be elsewhere, or its owner has removed it.

import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { StandbyCopy, StandbyShrink } from "@creel/shared/gen/cluster/v1/standby.ts";
import { write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { relationTo } from "@creel/shared/lineage";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import {
  isCopyOf,
  keptStandby,
  operationsIn,
  replacementOf,
  standbyOf,
} from "../../../state/locations/mod.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { directoryInstances } from "../../volume-inventory/directories.ts";
import { allInstances, instancesNamed } from "../../volume-inventory/instances.ts";
import { writersOf } from "../../volume-inventory/labels.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { checkLineage } from "../backups/lineage/check.ts";
import { currentCopy, type StandbyGroup } from "./groups.ts";
import { keptFromBeforeShrink, runStandbyStep } from "./steps.ts";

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

/**
 * The records say where the data went, but that disk may have been rewound since, or the data emptied after the copy's last
 * refresh. Returns whether the data in use descends from the copy and has not shrunk. Otherwise the copy is kept; while the data
 * is unavailable, nothing happens.
 */
export async function confirmDeletion(context: ControllerContext, copy: StandbyCopy): Promise<boolean> {
  const isUnchanged = (): boolean =>
    context.view().of(STANDBY_COPIES).get(copy.id)?.meta.version === copy.meta?.version;
  const keep = async (record: ObjectWrite): Promise<false> => {
    if (isUnchanged())
      await context.propose([write([STANDBY_COPIES.remove(copy.id, copy.meta?.version), record])]);
    return false;
  };
  const descendants: VolumeInstance[] = [];
  for (const { name, lineage: generation } of copy.generation ? copy.sources : []) {
    const used = instancesNamed(context.view(), name).filter(
      ({ services }) => writersOf(services, name).length > 0,
    );
    if (!generation || used.length === 0 || !context.view().node(copy.nodeId)) continue;
    for (const instance of used.filter(({ state }) => state === "present")) {
      const lineages = await checkLineage(context, [instance], { readsAll: true });
      if (relationTo(lineages.get(name), generation) === "descends") descendants.push(instance);
    }
    if (descendants.some((each) => each.name === name)) continue;
    return used.every(({ state }) => state === "present") && (await keep(keptStandby(copy, "newer")));
  }
  const shrink = await shrinkSince(context, copy, descendants);
  return shrink ? await keep(keptFromBeforeShrink(copy, shrink)) : isUnchanged();
}

/** A refresh detects a shrink only against the same copy, so a successor, as after a move, knows nothing of it. */
async function shrinkSince(
  context: ControllerContext,
  copy: StandbyCopy,
  live: VolumeInstance[],
): Promise<StandbyShrink | undefined> {
  if (live.length === 0) return undefined;
  const { numbers: sizes } = await runStandbyStep(context, copy.nodeId, { action: "measure", copy });
  for (const [nodeId, instances] of Map.groupBy(live, (each) => each.nodeId)) {
    const sources = instances.map(({ name, createdAt }) => ({ name, createdAt }));
    const step = { action: "compare", copy: { ...copy, sources }, sizes } as const;
    const { shrink } = await runStandbyStep(context, nodeId, step);
    if (shrink) return shrink;
  }
  return undefined;
}
