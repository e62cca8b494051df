// Finds the evidence that a volume had newer data than a restore can reach.

import { type Millis, maxOf } from "@creel/shared";
import type { LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { standbyOf } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import { instancesNamed } from "../../../volume-inventory/instances.ts";
import { isOwnSnapshot, recoveredAt, recoveryIn, writerOf } from "../../../volume-inventory/recovery.ts";
import { formatVolumeName } from "../../../volume-inventory/volume-instance.ts";
import type { RecoveryPoint } from "../continuous/points.ts";
import type { Catalog } from "./catalog.ts";

/** Evidence of data that cannot be restored. */
interface UnreachableData {
  /** 0: unknown. */
  at: Millis;
  cause: string;
}

const MISSING_WAL = "the repository lacks a part of its WAL";

/** Empty if nothing newer is known. */
export function newerData(catalog: Catalog, restorable: RecoveryPoint): UnreachableData[] {
  return [missingBackup, missingWal, unavailableReceivers, laterVolumes, laterStandby].flatMap((find) =>
    find(catalog, restorable),
  );
}

/**
 * Whether the lost cluster wrote to this volume after the recovered state was backed up, while no recovered service uses it and
 * it is not restored yet. `until` is the end of the snapshot's WAL.
 */
export function isNewerThanRecoveredState(
  view: StoreView,
  snapshot: RepositorySnapshot,
  until: Millis = 0,
): boolean {
  const { volume, writer, time } = snapshot;
  const lost = recoveryIn(view)?.ancestors.at(-1);
  if (volume === "" || writer !== lost?.writer || !isOwnSnapshot(view, snapshot)) return false;
  return (
    Math.max(time, until) > (lost.stateTime ?? Number.POSITIVE_INFINITY) &&
    !instancesNamed(view, volume).some(({ services, state }) => services.length > 0 || state === "present")
  );
}

function missingBackup({ view, snapshots }: Catalog, { snapshot, at }: RecoveryPoint): UnreachableData[] {
  const last = view.of(BACKUP_RECORDS).get(snapshot.series)?.last;
  if (!last || last.time <= at || snapshots.some(({ id }) => id.startsWith(last.id))) return [];
  return [{ at: last.time, cause: `its backup ${last.id.slice(0, 8)} is missing in the repository` }];
}

function missingWal(
  { view, pieces, receivers }: Catalog,
  { snapshot, replay, at }: RecoveryPoint,
): UnreachableData[] {
  const { base, volume, series } = snapshot;
  const stream = view.of(LOG_STREAMS).get(series);
  // positions are exact, but can be compared only within a chain
  const beyond = (
    { chainId, to, until }: Pick<LogPiece, "chainId" | "to" | "until">,
    cause: string,
  ): UnreachableData[] => {
    if (chainId === base?.chainId) return to > (replay?.to ?? base.end) ? [{ at: until, cause }] : [];
    return until > at ? [{ at: until, cause: "its later WAL has no base backup" }] : [];
  };
  const stored = [
    ...pieces.filter(
      ({ origin, until }) => origin?.series === series && isOwnSnapshot(view, { ...origin, time: until }),
    ),
    ...receivers.flatMap((each) => (each.volume === volume && "piece" in each ? each.piece : [])),
    ...(stream ? [{ chainId: stream.chain.id, to: stream.stored, until: stream.storedUntil }] : []),
  ];
  const baseHasNoWal = base?.chainId && !replay && !pieces.some(({ chainId }) => chainId === base.chainId);
  return [
    ...stored.flatMap((piece) => beyond(piece, MISSING_WAL)),
    ...(stream?.seen ? beyond(stream.seen, "no node has received the end of its WAL") : []),
    ...(baseHasNoWal ? [{ at: 0, cause: MISSING_WAL }] : []),
  ];
}

function unavailableReceivers(
  { view, receivers }: Catalog,
  { snapshot, at }: RecoveryPoint,
): UnreachableData[] {
  return receivers.flatMap((report) => {
    if (report.receiver.chainId !== snapshot.base?.chainId) return [];
    const node = nodeName(view, report.receiver.nodeId);
    if (report.state === "failed")
      return { at: 0, cause: `${node} cannot upload the end of its WAL (${report.error})` };
    // If the recovery point is later than the outage, a replacement receiver already has this WAL.
    return report.state === "down" && at < report.since
      ? { at: 0, cause: `the end of its WAL is on ${node}, which is down` }
      : [];
  });
}

/** A stream that ends before that of an unused volume suggests that the service had switched to that volume. */
function laterVolumes(
  { view, snapshots, pieces }: Catalog,
  { snapshot, at }: RecoveryPoint,
): UnreachableData[] {
  if (!snapshot.base || snapshot.writer === writerOf(view) || isNewerThanRecoveredState(view, snapshot, at))
    return [];
  const byChain = Map.groupBy(pieces, ({ chainId }) => chainId);
  return snapshots.flatMap((each) => {
    if (!each.base) return [];
    const end = maxOf(
      (byChain.get(each.base.chainId) ?? []).map(({ until }) => until),
      each.time,
    );
    const cause = `${formatVolumeName(each.volume)} is newer than the recovered state, and may have replaced it`;
    return end > at && isNewerThanRecoveredState(view, each, end) ? { at: end, cause } : [];
  });
}

/** Ignores standby copies from before a cluster recovery, since their nodes are lost too. */
function laterStandby({ view }: Catalog, { snapshot, at }: RecoveryPoint): UnreachableData[] {
  const lost = instancesNamed(view, snapshot.volume).find(
    ({ series, state }) => series === snapshot.series && state !== "present",
  );
  const copy = lost && standbyOf(view, lost);
  if (!copy || copy.time <= Math.max(at, recoveredAt(view) ?? 0)) return [];
  return [
    {
      at: copy.time,
      cause: `its standby copy is newer, but can only be restored on ${nodeName(view, copy.nodeId)} while that is up, and not with --to`,
    },
  ];
}
