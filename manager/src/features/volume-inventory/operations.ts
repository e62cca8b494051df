// Checks requests for backups, restores and moves, and makes their operations.

import { CreelError, conflict, isNonEmpty, type Millis, type NonEmpty } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT } from "@creel/shared/kind";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { isFolder } from "@creel/shared/volume-mounts";
import {
  asFinishedOperation,
  isActive,
  operationsIn,
  replacementOf,
  replacementText,
} from "../../state/locations/mod.ts";
import type { StoreView } from "../../state/store/mod.ts";
import { STATE_SERIES } from "./backup-settings.ts";
import { consistencyGroupsOf } from "./consistency-groups.ts";
import { backedUpInstances, colocatedVolumes, instancesNamed, isPerNodeInstance } from "./instances.ts";
import { chooseTarget, requireTarget } from "./targets.ts";
import { formatVolumeName, type VolumeInstance } from "./volume-instance.ts";

const MAX_ACTIVE = 5_000;

/** Assigns sequential ids. Two requests validated against the same view get the same ids, so only one can commit. */
export function assignOperationIds(
  view: StoreView,
  drafts: Operation[],
  now: Millis,
): { ids: string[]; writes: ObjectWrite[] } {
  const all = operationsIn(view);
  if (all.filter(isActive).length + drafts.length > MAX_ACTIVE) throw new CreelError("queue_full");
  const ids = drafts.map((_, i) => String(Number(all.at(-1)?.id ?? 0) + 1 + i));
  return {
    ids,
    writes: drafts.map((draft, i) => OPERATIONS.put({ ...draft, id: ids[i]!, phaseSince: now }, ABSENT)),
  };
}

/** Backup operations for the named volumes. Without names: all included volumes, the cluster state, and a prune. */
export function backupsOf(view: StoreView, names: string[], accept = false): Operation[] {
  const volumes = operationsOn(view, "backup", selected(view, names)).map((each) => ({ ...each, accept }));
  return names.length > 0 ? volumes : [...volumes, draft("backup"), draft("prune")];
}

/** Verify operations for the named volumes. Without names: every volume that has a backup, and the cluster state. */
export function verificationsOf(view: StoreView, names: string[]): Operation[] {
  const hasBackup = (series: string) => view.of(BACKUP_RECORDS).get(series)?.last !== undefined;
  const instances = selected(view, names);
  const without = names.length > 0 && instances.find(({ series }) => !hasBackup(series));
  if (without)
    throw new CreelError("no_such_backup", { message: `${formatVolumeName(without.name)} has no backup` });
  const groups = consistencyGroupsOf(view, instances).map((group) =>
    group.filter(({ series }) => hasBackup(series)),
  );
  return [
    ...groups.filter(isNonEmpty).map((group) => draft("verify", group)),
    ...(names.length === 0 && hasBackup(STATE_SERIES) ? [draft("verify")] : []),
  ];
}

/** One operation per consistency group. */
export function operationsOn(
  view: StoreView,
  kind: Operation["kind"],
  instances: VolumeInstance[],
): Operation[] {
  return consistencyGroupsOf(view, instances).map((group) => draft(kind, group));
}

/** An operation on a consistency group, by default on no volume. */
export function draft(kind: Operation["kind"], group: VolumeInstance[] = []): Operation {
  const volumes = group.map(({ name }) => ({ name }));
  return Operation.fromPartial({ kind, volumes, fromNodeId: group[0]?.nodeId });
}

/** The move of a volume, and of those that the same tasks mount. Without `toNodeId`, a node is chosen. */
export function moveOf(
  view: StoreView,
  name: string,
  nodes: { from?: string; toNodeId?: string },
  now: Millis,
): Operation {
  requireIdle(view, name);
  const instance = isFolder(name) ? undefined : selectInstance(instancesNamed(view, name), name, nodes.from);
  if (!instance) throw new CreelError("no_such_volume", { name });
  const all: NonEmpty<typeof instance> = [
    instance,
    ...colocatedVolumes(view, instance).filter(({ nodeId }) => nodeId === instance.nodeId),
  ];
  for (const each of all) {
    requireIdle(view, each.name);
    if (isPerNodeInstance(each))
      throw conflict(`volume ${each.name} stays on its node: a global service uses it there`);
    if (each.state !== "present")
      throw conflict(
        `volume ${each.name} cannot be copied from ${each.hostname} (${each.state}): creel backup restore ${each.name} uses its backup`,
      );
  }
  if (nodes.toNodeId === instance.nodeId) throw conflict(`volume ${name} is on ${instance.hostname} already`);
  const toNodeId = nodes.toNodeId ?? chooseTarget(view, all, now);
  requireTarget(view, toNodeId, all, now);
  const volumes = all.map((each) => ({ name: each.name, fromCreatedAt: each.createdAt }));
  return Operation.fromPartial({ kind: "move", volumes, fromNodeId: instance.nodeId, toNodeId });
}

function selected(view: StoreView, names: string[]): VolumeInstance[] {
  if (names.length === 0) return backedUpInstances(view);
  return [...new Set(names)].flatMap((name) => {
    const instances = instancesNamed(view, name);
    if (instances.length === 0) throw new CreelError("no_such_volume", { name });
    return instances;
  });
}

/** Selects the instance on the node `from` (hostname or id), which is required if there are several. */
export function selectInstance(
  instances: VolumeInstance[],
  name: string,
  from: string | undefined,
): VolumeInstance | undefined {
  const found = instances.filter(({ hostname, nodeId }) => !from || from === hostname || from === nodeId);
  if (found.length === 1 || instances.length === 0) return found[0];
  throw conflict(
    `volume ${name} is on ${instances.map(({ hostname }) => hostname).join(", ")}: choose one with --from`,
  );
}

/** Throws while the volume is being moved or restored. */
export function requireIdle(view: StoreView, name: string): void {
  const other = replacementOf(view, name);
  if (other)
    throw conflict(
      `${replacementText(view, other)}: wait for that, or run creel operation cancel ${other.id}`,
    );
}

/** Fails an operation that has not begun to switch over. Returns no write for one that has. */
export function abortOperation(operation: Operation, reason: string, now: Millis): ObjectWrite[] {
  if (operation.phase > Phase.PHASE_FINISHING) return [];
  return [OPERATIONS.put(asFinishedOperation(operation, false, reason, now), operation.meta?.version)];
}
