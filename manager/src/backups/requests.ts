// Checks requests for backups, restores and moves, and makes their operations.
import { CreelError, type Millis } from "@creel/shared";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Operation, type RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT } from "@creel/shared/kind";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { isReady, type StoreView } from "../store/mod.ts";
import { isActive, Locations, operationsIn, replacementOf, replacementText } from "../volumes/mod.ts";
import {
  allRecordedHoldings,
  companionsOf,
  type Holding,
  holdingsNamed,
  isPerNodeHolding,
} from "./inventory.ts";
import { dumpOf } from "./labels.ts";
import { STATE_SERIES } from "./settings.ts";
import { chooseTarget, requireSteps, requireTarget } from "./targets.ts";

const MAX_ACTIVE = 5_000;
const VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/;

/** Gives new operations the next numbers. Their writes conflict with those of any request that was checked against the same view. */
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

/** Backups of these volumes. Without names: of all that are included and of the cluster's state, and the removal of old ones. */
export function backupsOf(view: StoreView, names: string[]): Operation[] {
  const volumes = selected(view, names).map((holding) => operationOn("backup", holding));
  return names.length > 0 ? volumes : [...volumes, draft("backup"), draft("prune")];
}

/** Trials of the last backups of these volumes. Without names: of all that have one, and of the cluster's state. */
export function verificationsOf(view: StoreView, names: string[]): Operation[] {
  const hasBackup = (series: string) => view.of(BACKUP_RECORDS).get(series)?.last !== undefined;
  const holdings = selected(view, names);
  const without = names.length > 0 && holdings.find(({ series }) => !hasBackup(series));
  if (without) throw new CreelError("no_such_backup", { message: `volume ${without.name} has no backup` });
  return [
    ...holdings.filter(({ series }) => hasBackup(series)).map((holding) => operationOn("verify", holding)),
    ...(names.length === 0 && hasBackup(STATE_SERIES) ? [draft("verify")] : []),
  ];
}

/** An operation without volumes. */
export function draft(kind: string): Operation {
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
  const holding = oneOf(holdingsNamed(view, name), name, nodes.from);
  if (!holding) throw new CreelError("no_such_volume", { name });
  const all = [holding, ...companionsOf(view, holding).filter(({ nodeId }) => nodeId === holding.nodeId)];
  for (const each of all) {
    requireIdle(view, each.name);
    if (isPerNodeHolding(each))
      throw refusal(`volume ${each.name} stays on its node: a global service uses it there`);
    if (each.state !== "present")
      throw refusal(
        `volume ${each.name} cannot be copied from ${each.hostname} (${each.state}): creel backup restore ${each.name} uses its backup`,
      );
  }
  requireSteps(view.node(holding.nodeId)!);
  if (nodes.toNodeId === holding.nodeId) throw refusal(`volume ${name} is on ${holding.hostname} already`);
  const toNodeId = nodes.toNodeId ?? chooseTarget(view, all, now);
  requireTarget(view, toNodeId, all, now);
  const volumes = all.map((each) => ({ name: each.name, fromCreatedAt: each.createdAt }));
  return Operation.fromPartial({ kind: "move", volumes, fromNodeId: holding.nodeId, toNodeId });
}

/** The restore of one of the repository's snapshots. `request.Node` is a node's id. */
export function restoreOf(
  view: StoreView,
  request: RestoreVolumeRequest,
  snapshots: RepositorySnapshot[],
  now: Millis,
): Operation {
  const name = request.To || request.Volume;
  if (!VOLUME_NAME.test(name)) throw new CreelError("invalid_name", { name });
  requireIdle(view, name);
  const snapshot = snapshotFor(view, request, snapshots);
  const originals = holdingsNamed(view, request.Volume);
  const services = [
    ...originals.flatMap((each) => each.services),
    ...Locations.of(view).servicesOf(request.Volume),
  ];
  if (snapshot.method === "dump" && !dumpOf(services, request.Volume))
    throw refusal(
      `the backup of volume ${request.Volume} is a dump: deploy its service with the label creel.backup.restore first, or read it with restic dump ${snapshot.id.slice(0, 8)} /dump`,
    );
  const existing = holdingsNamed(view, name);
  const replaced = oneOf(existing, name, existing.length > 1 ? request.From || snapshot.hostname : undefined);
  const companions = replaced ? companionsOf(view, replaced) : [];
  // where the other volumes of its tasks are, or are being restored
  const beside = companions
    .map((each) => replacementOf(view, each.name)?.toNodeId ?? (each.state === "present" ? each.nodeId : ""))
    .find((id) => id !== "");
  const usual = (replaced ? [replaced] : originals).find(({ nodeId }) => isReady(view.node(nodeId)))?.nodeId;
  const needs = replaced ?? { name, services: Locations.of(view).servicesOf(name), nodeId: "" };
  const toNodeId =
    request.Node ||
    beside ||
    (replaced || needs.services.length === 0 ? usual : "") ||
    chooseTarget(view, [needs], now);
  if (beside && beside !== toNodeId)
    throw refusal(
      `the tasks of volume ${name} also need ${companions.map((each) => each.name).join(", ")}: restore it on their node, then move it`,
    );
  if (toNodeId !== replaced?.nodeId || !isReady(view.node(toNodeId)))
    requireTarget(view, toNodeId, [needs], now);
  requireSteps(view.node(toNodeId)!);
  return Operation.fromPartial({
    kind: "restore",
    volumes: [{ name }],
    fromNodeId: replaced?.nodeId,
    toNodeId,
    snapshot,
  });
}

/** The snapshot with the requested id, or else the volume's last one; of this cluster if it has made any. */
function snapshotFor(
  view: StoreView,
  request: RestoreVolumeRequest,
  all: RepositorySnapshot[],
): RepositorySnapshot {
  const { Volume: name, Snapshot: id, From: from } = request;
  const missing = (message: string) => new CreelError("no_such_backup", { message });
  const ofVolume = all.filter(({ volume, hostname }) => volume === name && (!from || hostname === from));
  if (id) {
    const [found, ...others] = ofVolume.filter((snapshot) => snapshot.id.startsWith(id));
    if (!found || others.length > 0)
      throw missing(`volume ${name} has ${found ? "several backups" : "no backup"} ${id}`);
    return found;
  }
  const own = ofVolume.filter(({ clusterId }) => clusterId === view.cluster().id);
  const last = (own.length > 0 ? own : ofVolume).at(-1);
  if (!last) throw missing(`the repository has no backup of volume ${name}${from ? ` from ${from}` : ""}`);
  if (!from && last.series !== name)
    throw refusal(`several nodes have had a volume ${name}: choose one with --from`);
  return last;
}

function selected(view: StoreView, names: string[]): Holding[] {
  if (names.length === 0) return allRecordedHoldings(view).filter(({ included }) => included);
  return [...new Set(names)].flatMap((name) => {
    const holdings = holdingsNamed(view, name);
    if (holdings.length === 0) throw new CreelError("no_such_volume", { name });
    return holdings;
  });
}

function operationOn(kind: string, { name, nodeId }: Holding): Operation {
  return Operation.fromPartial({ kind, volumes: [{ name }], fromNodeId: nodeId });
}

/** The one of the holdings that is on the node with this host name or id, which only several need. */
function oneOf(holdings: Holding[], name: string, from: string | undefined): Holding | undefined {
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

function refusal(message: string): CreelError {
  return new CreelError("conflict", { message });
}
