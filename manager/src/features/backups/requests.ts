// Checks requests for backups, restores and moves, and makes their operations.

import { CreelError, type Millis, type NonEmpty } from "@creel/shared";
import { requireSupported } from "@creel/shared/features";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT } from "@creel/shared/kind";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { isFolder } from "@creel/shared/volume-mounts";
import { isActive, operationsIn, replacementOf, replacementText } from "../../state/locations/mod.ts";
import type { StoreView } from "../../state/store/mod.ts";
import { type Holding, holdingText } from "./holding.ts";
import { companionsOf, holdingsNamed, includedHoldings, isPerNodeHolding } from "./inventory.ts";
import { momentsOf } from "./moments.ts";
import { STATE_SERIES } from "./settings.ts";
import { chooseTarget, requireTarget } from "./targets.ts";

const MAX_ACTIVE = 5_000;

/** Assigns sequential ids. Two requests validated against the same view get the same ids, so only one can commit. */
export function numbered(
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
  const holdings = selected(view, names);
  const without = names.length > 0 && holdings.find(({ series }) => !hasBackup(series));
  if (without)
    throw new CreelError("no_such_backup", { message: `${holdingText(without.name)} has no backup` });
  const groups = momentsOf(view, holdings).map((group) => group.filter(({ series }) => hasBackup(series)));
  return [
    ...groups.filter((group) => group.length > 0).map((group) => operationOn("verify", group)),
    ...(names.length === 0 && hasBackup(STATE_SERIES) ? [draft("verify")] : []),
  ];
}

/** One operation per consistency group. */
export function operationsOn(view: StoreView, kind: Operation["kind"], holdings: Holding[]): Operation[] {
  return momentsOf(view, holdings).map((group) => operationOn(kind, group));
}

/** An operation without volumes. */
export function draft(kind: Operation["kind"]): Operation {
  return Operation.fromPartial({ kind });
}

/** The move of a volume, and of those that the same tasks mount. Without `toNodeId`, a node is chosen. */
export function moveOf(
  view: StoreView,
  name: string,
  nodes: { from?: string; toNodeId?: string },
  now: Millis,
): Operation {
  requireIdle(view, name);
  const holding = isFolder(name) ? undefined : oneOf(holdingsNamed(view, name), name, nodes.from);
  if (!holding) throw new CreelError("no_such_volume", { name });
  const all: NonEmpty<typeof holding> = [
    holding,
    ...companionsOf(view, holding).filter(({ nodeId }) => nodeId === holding.nodeId),
  ];
  for (const each of all) {
    requireIdle(view, each.name);
    if (isPerNodeHolding(each))
      throw refusal(`volume ${each.name} stays on its node: a global service uses it there`);
    if (each.state !== "present")
      throw refusal(
        `volume ${each.name} cannot be copied from ${each.hostname} (${each.state}): creel backup restore ${each.name} uses its backup`,
      );
  }
  requireSupported([view.node(holding.nodeId)!]);
  if (nodes.toNodeId === holding.nodeId) throw refusal(`volume ${name} is on ${holding.hostname} already`);
  const toNodeId = nodes.toNodeId ?? chooseTarget(view, all, now);
  requireTarget(view, toNodeId, all, now);
  const volumes = all.map((each) => ({ name: each.name, fromCreatedAt: each.createdAt }));
  return Operation.fromPartial({ kind: "move", volumes, fromNodeId: holding.nodeId, toNodeId });
}

function selected(view: StoreView, names: string[]): Holding[] {
  if (names.length === 0) return includedHoldings(view);
  return [...new Set(names)].flatMap((name) => {
    const holdings = holdingsNamed(view, name);
    if (holdings.length === 0) throw new CreelError("no_such_volume", { name });
    return holdings;
  });
}

function operationOn(kind: Operation["kind"], group: Holding[]): Operation {
  return Operation.fromPartial({
    kind,
    volumes: group.map(({ name }) => ({ name })),
    fromNodeId: group[0]?.nodeId,
  });
}

/** Selects the instance on the node `from` (hostname or id), which is required if there are several. */
export function oneOf(holdings: Holding[], name: string, from: string | undefined): Holding | undefined {
  const found = holdings.filter(({ hostname, nodeId }) => !from || from === hostname || from === nodeId);
  if (found.length === 1 || holdings.length === 0) return found[0];
  throw refusal(
    `volume ${name} is on ${holdings.map(({ hostname }) => hostname).join(", ")}: choose one with --from`,
  );
}

/** Throws while the volume is being moved or restored. */
export function requireIdle(view: StoreView, name: string): void {
  const other = replacementOf(view, name);
  if (other)
    throw refusal(
      `${replacementText(view, other)}: wait for that, or run creel operation cancel ${other.id}`,
    );
}

/** The error for a request that conflicts with the cluster's state. */
export function refusal(message: string): CreelError {
  return new CreelError("conflict", { message });
}
