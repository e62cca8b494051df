// A cluster restored from a backup shares its id with the original, which may still be running. Writer ids distinguish their
// snapshots.
import { conflict, type Millis } from "@creel/shared";
import { timeText } from "@creel/shared/cron";
import type { Replay } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Failure, Recovery, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIG_ID, RECOVERIES } from "@creel/shared/kinds/backups";
import type { StoreView } from "../../state/store/mod.ts";

/** How long after its last backup another cluster is considered alive. */
const DUPLICATE_ALIVE_MS = 3 * 24 * 3_600_000;

/** Undefined unless the cluster was restored. */
export function recoveryIn(view: StoreView): Recovery | undefined {
  return view.of(RECOVERIES).get(BACKUP_CONFIG_ID);
}

/** When the cluster was last restored, if ever. */
export function recoveredAt(view: StoreView): Millis | undefined {
  return recoveryIn(view)?.ancestors.at(-1)?.until;
}

/** Whether the cluster was restored as a recovery drill. */
export function isRehearsal(view: StoreView): boolean {
  return recoveryIn(view)?.rehearsal === true;
}

/** Throws if the cluster must not change the repository. */
export function requireWritableRepository(view: StoreView): void {
  if (isRehearsal(view)) throw conflict("this cluster is a rehearsal, and only reads the repository");
}

/** The writer id on this cluster's snapshots. Empty unless the cluster was restored. */
export function writerOf(view: StoreView): string {
  return recoveryIn(view)?.writer ?? "";
}

/** Whether the snapshot was made by this cluster, or by an ancestor before the recovery. */
export function isOwnSnapshot(
  view: StoreView,
  { clusterId, writer, time }: Pick<RepositorySnapshot, "clusterId" | "writer" | "time">,
): boolean {
  const isOfAncestor = recoveryIn(view)?.ancestors.some(
    (each) => each.writer === writer && time <= each.until,
  );
  return clusterId === view.cluster().id && (writer === writerOf(view) || isOfAncestor === true);
}

/** For example "backup 4f2a91c0 of 2026-01-31T03:00:00Z, made on node1 by this cluster", plus the end of the WAL replay. */
export function snapshotText(view: StoreView, snapshot: RepositorySnapshot, replay?: Replay): string {
  const { id, time, hostname, clusterId } = snapshot;
  if (snapshot.method === "standby") return `the standby copy of ${timeText(time).slice(0, 19)}Z`;
  const other = clusterId === view.cluster().id ? "another cluster with this id" : `cluster ${clusterId}`;
  const former = isRehearsal(view)
    ? "the cluster that this one rehearses"
    : "this cluster before its recovery";
  const own = snapshot.writer === writerOf(view) ? "this cluster" : former;
  const whose = isOwnSnapshot(view, snapshot) ? own : other;
  const log = replay
    ? `, with its WAL up to ${timeText(replay.until).slice(0, 19)}Z${replay.note && ` (${replay.note})`}`
    : "";
  return `backup ${id.slice(0, 8)} of ${timeText(time).slice(0, 19)}Z, made on ${hostname} by ${whose}${log}`;
}

/** The last sign of another live cluster with this id. */
export function detectDuplicateCluster(
  view: StoreView,
  snapshots: RepositorySnapshot[],
  now: Millis,
): Failure | undefined {
  const since = Math.max(now - DUPLICATE_ALIVE_MS, recoveredAt(view) ?? 0);
  const last = snapshots.findLast(
    (each) => each.clusterId === view.cluster().id && each.time > since && !isOwnSnapshot(view, each),
  );
  return last && { at: last.time, message: snapshotText(view, last), count: 0, damaged: false };
}
