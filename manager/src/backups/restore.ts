// Chooses the snapshots and the node of a restore, and checks them for the leader.
import { posix } from "node:path";
import { CreelError, type Millis } from "@creel/shared";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import { Operation, type RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { isFolder } from "@creel/shared/volume-mounts";
import { concerns, Locations, replacementOf } from "../locations/mod.ts";
import { acceptsTasks, isReady, type StoreView } from "../store/mod.ts";
import { type Logs, pointFor } from "./continuous/points.ts";
import { isSystemPath } from "./folders.ts";
import { type Holding, holdingText } from "./holding.ts";
import { allHoldings, companionsOf, holdingsNamed } from "./inventory.ts";
import { dumpOf } from "./labels.ts";
import { momentsOf, requireMoments } from "./moments.ts";
import { isOwn } from "./recovery.ts";
import { oneOf, refusal, requireIdle } from "./requests.ts";
import { chooseTarget, requireSteps, requireTarget } from "./targets.ts";

const VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/;

/** The restore of one of the repository's snapshots, and of those of the same moment. `request.Node` is a node's id. */
export function restoreOf(
  view: StoreView,
  request: RestoreVolumeRequest,
  snapshots: RepositorySnapshot[],
  now: Millis,
  logs: Logs = { pieces: [], time: 0, note: "" },
): Operation {
  const name = request.To || request.Volume;
  checkRestoredName(name);
  requireIdle(view, name);
  const point = pointFor(view, request, snapshots, logs);
  // also with a point, since it refuses a name that several nodes have had
  const last = snapshotFor(view, request, snapshots);
  const snapshot = point?.snapshot ?? last;
  const originals = holdingsNamed(view, request.Volume);
  const existing = holdingsNamed(view, name);
  const replaced = oneOf(existing, name, existing.length > 1 ? request.From || snapshot.hostname : undefined);
  const beside = replaced && nodeOfAll(view, neighboursOf(view, replaced));
  const usual = (replaced ? [replaced] : originals).find(({ nodeId }) => isReady(view.node(nodeId)))?.nodeId;
  const needs = replaced ?? newVolume(view, name);
  const toNodeId =
    request.Node ||
    beside ||
    (replaced || needs.services.length === 0 ? usual : "") ||
    (replaced && namesakeOf(view, replaced)) ||
    chooseTarget(view, [needs], now);
  // the other volumes cannot follow a log: they go back to its base backup only if they are lost
  const leavesOthers = request.Only || (point && replaced?.state === "present");
  const isAlone = !replaced || leavesOthers || name !== request.Volume;
  const others = isAlone ? [] : sameMoment(view, replaced, snapshot, snapshots);
  return Operation.fromPartial({
    kind: "restore",
    volumes: [{ name }, ...others],
    fromNodeId: replaced?.nodeId,
    toNodeId,
    snapshot,
    replay: point?.replay,
  });
}

/** Throws unless the node of a restore can get its volumes, and their tasks can run there. */
export function checkRestore(
  view: StoreView,
  operation: Operation,
  snapshot: RepositorySnapshot,
  now: Millis,
): void {
  const { volumes, fromNodeId, toNodeId } = operation;
  const [name, original] = [volumes[0]?.name ?? "", snapshot.volume];
  checkRestoredName(name);
  const services = [
    ...holdingsNamed(view, original).flatMap((each) => each.services),
    ...Locations.of(view).servicesOf(original),
  ];
  // only those of release 0.3.0 lack their restore command
  if (snapshot.method === "dump" && snapshot.moment === "" && !dumpOf(services, original))
    throw refusal(
      `the backup of volume ${original} is a dump: deploy its service with the label creel.backup.restore first, or read it with restic dump ${snapshot.id.slice(0, 8)} /dump`,
    );
  const replaced = holdingsNamed(view, name).find(({ nodeId }) => nodeId === fromNodeId);
  const companions = replaced ? neighboursOf(view, replaced) : [];
  const staying = companions.filter((each) => !concerns(operation, each.name));
  if (staying.length > 0 && (nodeOfAll(view, companions) ?? toNodeId) !== toNodeId)
    throw refusal(
      `the tasks of volume ${name} also need ${companions.map((each) => each.name).join(", ")}: restore it on their node, then move it`,
    );
  const node = view.node(toNodeId);
  if (!node || !isReady(node) || toNodeId !== replaced?.nodeId)
    requireTarget(view, toNodeId, [replaced ?? newVolume(view, name)], now);
  else requireSteps(node);
  if (volumes.length > 1 || operation.replay || [name, original].some(isFolder))
    requireMoments(view, toNodeId);
}

/** Where these volumes are, or are being restored. */
function nodeOfAll(view: StoreView, holdings: Holding[]): string | undefined {
  return holdings
    .map((each) => replacementOf(view, each.name)?.toNodeId ?? (each.state === "present" ? each.nodeId : ""))
    .find((id) => id !== "");
}

function newVolume(view: StoreView, name: string): Pick<Holding, "name" | "services" | "nodeId"> {
  return { name, services: Locations.of(view).servicesOf(name), nodeId: "" };
}

/** Throws unless a restore may fill a volume or folder of this name. */
function checkRestoredName(name: string): void {
  const isPath = isFolder(name) && name === posix.resolve(name) && !name.includes("\0");
  if (!isPath && !VOLUME_NAME.test(name)) throw new CreelError("invalid_name", { name });
  if (isPath && isSystemPath(name))
    throw refusal(`${name} belongs to the node's system: restore into another folder`);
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
      throw missing(`${holdingText(name)} has ${found ? "several backups" : "no backup"} ${id}`);
    return found;
  }
  const own = ofVolume.filter((snapshot) => isOwn(view, snapshot));
  const last = (own.length > 0 ? own : ofVolume).at(-1);
  if (!last)
    throw missing(`the repository has no backup of ${holdingText(name)}${from ? ` from ${from}` : ""}`);
  if (!from && (isFolder(name) ? holdingsNamed(view, name).length > 1 : last.series !== name))
    throw refusal(
      `several nodes have had ${isFolder(name) ? name : `a volume ${name}`}: choose one with --from`,
    );
  return last;
}

/** The other volumes and folders that have to be on the same node, because their tasks are the same. */
function neighboursOf(view: StoreView, holding: Holding): Holding[] {
  const sharesTasks = (other: Holding) =>
    other.name !== holding.name &&
    [other.name, holding.name].some(isFolder) &&
    other.services.some((service) => holding.services.includes(service)) &&
    (other.nodeId === holding.nodeId || holdingsNamed(view, other.name).length === 1);
  return [
    ...(isFolder(holding.name) ? [] : companionsOf(view, holding)),
    ...allHoldings(view).filter(sharesTasks),
  ];
}

/** The new machine that has the name of a folder's lost one. */
function namesakeOf(view: StoreView, { name, hostname }: Holding): string | undefined {
  return isFolder(name)
    ? view.nodes().find((node) => acceptsTasks(node) && hostnameOf(node) === hostname)?.id
    : undefined;
}

/** The other volumes of the holding's tasks that were backed up at the same moment, with their snapshots. */
function sameMoment(
  view: StoreView,
  holding: Holding,
  { moment }: RepositorySnapshot,
  all: RepositorySnapshot[],
): { name: string; snapshot: RepositorySnapshot }[] {
  const [, ...others] = momentsOf(view, [holding])[0] ?? [];
  return others.flatMap(({ name }) => {
    const snapshot = moment !== "" && all.find((each) => each.moment === moment && each.volume === name);
    return snapshot ? { name, snapshot } : [];
  });
}
