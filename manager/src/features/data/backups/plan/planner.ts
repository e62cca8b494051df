// Plans the restore of one volume. Restores, recoveries, verifications and previews' copies all use this.
import { CreelError, conflict, type Millis, maxOf } from "@creel/shared";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import type { Replay } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { RepositorySnapshot, RestorePoints } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { instancesNamed } from "../../../volume-inventory/instances.ts";
import { isOwnSnapshot } from "../../../volume-inventory/recovery.ts";
import { formatToSecond } from "../../../volume-inventory/times.ts";
import { formatVolumeName } from "../../../volume-inventory/volume-instance.ts";
import { findRecoveryPoint, type RecoveryPoint, recordedWalSegments } from "../continuous/points.ts";
import type { Catalog } from "./catalog.ts";
import { newerData } from "./newer-data.ts";

/** The source of a volume's restore, and how recent its data is. */
export interface VolumePlan {
  snapshot: RepositorySnapshot;
  replay: Replay | undefined;
  points: RestorePoints;
}

/** The plan for the request's snapshot, for a time, or else for the newest data. */
export function planVolume(catalog: Catalog, request: RestoreVolumeRequest, time: Millis = 0): VolumePlan {
  const wanted = chooseSource(catalog, request, time);
  const isExplicit = Boolean(request.Snapshot || time);
  const best = isExplicit ? chooseSource(catalog, sourceOf(wanted.snapshot), 0) : wanted;
  const newer = newerData(catalog, best).sort((a, b) => b.at - a.at);
  const newest = maxOf([wanted, best, ...newer].map(({ at }) => at));
  const shortfall = isExplicit ? "" : [...new Set(newer.map(({ cause }) => cause))].join(", and ");
  return {
    snapshot: wanted.snapshot,
    replay: wanted.replay,
    points: { reached: wanted.at, newest, shortfall },
  };
}

/** A request for the newest data of the snapshot's volume. */
export function sourceOf({ volume, series, hostname }: RepositorySnapshot): RestoreVolumeRequest {
  return { Volume: volume, From: series === volume ? undefined : hostname };
}

/** Throws if a plan falls short of the newest data. */
export function requireNewest(plans: VolumePlan[], advice = ""): void {
  const texts = plans
    .filter(({ points }) => points.shortfall)
    .map(({ snapshot, points: { reached, newest, shortfall } }) => {
      const known = newest > reached ? `, but there was data of ${formatToSecond(newest)}` : "";
      return `${formatVolumeName(snapshot.volume)} can be restored only to ${formatToSecond(reached)}${known}: ${shortfall}`;
    });
  if (texts.length > 0) throw conflict([...texts, advice].filter(Boolean).join("; "));
}

function chooseSource(
  { view, snapshots, pieces, receivers }: Catalog,
  request: RestoreVolumeRequest,
  time: Millis,
): RecoveryPoint {
  // For uploaded WAL, the receiver only contributes how long the database was idle afterwards.
  const received = receivers.flatMap((each) => {
    if (each.state === "stored") return { ...each.piece, from: each.piece.to };
    return each.state === "readable" ? each.piece : [];
  });
  const point = findRecoveryPoint(view, request, snapshots, {
    pieces: [...pieces, ...recordedWalSegments(view), ...received],
    time,
  });
  // Called even with a recovery point, because it rejects a name that is ambiguous between nodes.
  const last = snapshotFor(view, request, snapshots);
  if (!point?.replay) return { snapshot: last, replay: undefined, at: last.time };
  const ofChain = receivers.filter(({ receiver }) => receiver.chainId === point.snapshot.base?.chainId);
  const tails = ofChain.filter(({ state }) => state === "readable").map(({ receiver }) => receiver);
  const isTailLost = !time && ofChain.length > 0 && ofChain.every(({ state }) => state === "gone");
  const note = isTailLost ? "what its lost receiver had not yet uploaded is missing" : "";
  return { ...point, replay: { ...point.replay, tails, note } };
}

/** The requested snapshot, or else the volume's latest, preferring this cluster's own backups. */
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
      throw missing(`${formatVolumeName(name)} has ${found ? "several backups" : "no backup"} ${id}`);
    return found;
  }
  const own = ofVolume.filter((snapshot) => isOwnSnapshot(view, snapshot));
  const last = (own.length > 0 ? own : ofVolume).at(-1);
  if (!last)
    throw missing(`the repository has no backup of ${formatVolumeName(name)}${from ? ` from ${from}` : ""}`);
  const isAmbiguous = isFolder(name) ? instancesNamed(view, name).length > 1 : last.series !== name;
  if (!from && isAmbiguous)
    throw conflict(
      `several nodes have had ${isFolder(name) ? name : `a volume ${name}`}: choose one with --from`,
    );
  return last;
}
