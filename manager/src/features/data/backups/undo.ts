import { conflict } from "@creel/shared";
import { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import { involvesVolume, operationsIn } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { instancesNamed } from "../../volume-inventory/instances.ts";
import { requireIdle } from "../../volume-inventory/operations.ts";
import { formatVolumeName } from "../../volume-inventory/volume-instance.ts";

/**
 * Builds the operation that reverts a restore. `name` is either a restored volume, which selects its last restore, or the
 * volume in which a particular restore retained the replaced data. In an operation, `kept` names such a volume, and `take` names
 * the one that an undo reinstates.
 */
export function undoOf(view: StoreView, name: string): Operation {
  requireIdle(view, name);
  const restores = operationsIn(view).filter(
    (each) => each.kind === "restore" && each.volumes.some(isInstalled),
  );
  const last =
    restores.findLast((each) => involvesVolume(each, name)) ??
    restores.findLast(({ volumes }) => volumes.some(({ kept }) => kept === name));
  if (!last) throw conflict(`there is no restore of ${formatVolumeName(name)} to undo`);
  if (reinstatedNames(restores).has(name))
    throw conflict(`${formatVolumeName(name)} has been brought back already`);
  const { toNodeId } = last;
  const replaced = last.volumes.filter((volume) => volume.kept !== "");
  const [node, advice] = [nodeName(view, toNodeId), formerDataAdvice(view, last)];
  const restore = `the last restore of ${formatVolumeName(name)}`;
  const former = advice ? `: the ${advice}` : "";
  if (!replaced[0]) throw conflict(`${restore} has replaced nothing on ${node}${former}`);
  if (advice && involvesVolume(last, name))
    throw conflict(
      `${restore} has replaced only an older copy on ${node}${former}; for the older copy, run creel backup undo ${replaced[0].kept}`,
    );
  const volumes = replaced.map((volume) => ({ name: volume.name, take: volume.kept }));
  return Operation.fromPartial({ kind: "restore", volumes, fromNodeId: toNodeId, toNodeId });
}

/** The name of the node that had the data before a restore on another one, if it is still in the cluster. */
export function previousNodeName(view: StoreView, { fromNodeId, toNodeId }: Operation): string | undefined {
  return fromNodeId !== toNodeId && view.node(fromNodeId) ? nodeName(view, fromNodeId) : undefined;
}

/** Where a restore on another node leaves the former data, which no undo brings back, and how to return to it. */
export function formerDataAdvice(view: StoreView, restore: Operation): string | undefined {
  const node = previousNodeName(view, restore);
  if (!node) return undefined;
  const names = restore.volumes.map(({ name }) => name);
  if (names.some(isFolder)) return `former data is on ${node}; copy it from there once ${node} is up`;
  const commands = names.map((name) => `creel volume adopt ${name} ${node}`).join(" and ");
  return `former data is on ${node}; it stays there as a kept copy. To return to it once ${node} is up, scale the service to 0, run ${commands}, and scale it up again`;
}

/** The data retained by the restore preceding the one that `undo` reverts, unless it has been reinstated. */
export function keptEarlier(view: StoreView, undo: Operation): string | undefined {
  const [{ name = "", take = "" } = {}] = undo.volumes;
  const operations = operationsIn(view).filter(({ toNodeId }) => toNodeId === undo.toNodeId);
  const kept = operations.flatMap(({ kind, volumes }) =>
    volumes.flatMap((each) => (kind === "restore" && each.name === name && each.kept ? each.kept : [])),
  );
  const taken = reinstatedNames(operations);
  return kept.slice(0, Math.max(0, kept.indexOf(take))).findLast((each) => !taken.has(each));
}

function reinstatedNames(operations: Operation[]): Set<string> {
  return new Set(
    operations.flatMap(({ volumes }) => volumes.filter(isInstalled).flatMap(({ take }) => take || [])),
  );
}

/** Throws unless each volume is still on the node, and a restore retained the data to reinstate there. */
export function checkUndo(view: StoreView, { volumes, toNodeId }: Operation): void {
  const node = nodeName(view, toNodeId);
  const restored = operationsIn(view).flatMap((each) => (each.toNodeId === toNodeId ? each.volumes : []));
  for (const { name, take } of volumes) {
    if (!take || !restored.some((each) => each.name === name && each.kept === take))
      throw conflict(`there is no restore of ${formatVolumeName(name)} on ${node} to undo`);
    const instances = instancesNamed(view, name);
    if (instances.length > 0 && !instances.some(({ nodeId }) => nodeId === toNodeId))
      throw conflict(`${formatVolumeName(name)} has left ${node}, where ${take} has its former data`);
  }
}

function isInstalled({ toCreatedAt, kept }: Operation["volumes"][number]): boolean {
  return toCreatedAt !== 0 || kept !== "";
}
