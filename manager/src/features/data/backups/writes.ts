import { isDeepStrictEqual } from "node:util";
import { CreelError, conflict, invalid, type Millis } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIGS, BACKUP_RECORDS, OPERATIONS, REWINDS } from "@creel/shared/kinds/backups";
import { checkRepository } from "@creel/shared/repository";
import { type WriteCheck, writable } from "../../../control/writes.ts";
import { isActive, replacesData } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { checkSchedules, requireConfig } from "../../volume-inventory/backup-settings.ts";
import { moveOf, requireIdle } from "../../volume-inventory/operations.ts";
import { requireWritableRepository } from "../../volume-inventory/recovery.ts";
import { checkRestore } from "./restore.ts";
import { checkUndo } from "./undo.ts";

/** The leader's validation of the writes that `VolumeAdmin` proposes from any manager. */
export const BACKUP_WRITES: WriteCheck[] = [
  writable(BACKUP_CONFIGS, (next, stored, { view, clock }) => {
    if (next.repository && !isDeepStrictEqual(next.repository, stored?.repository)) {
      requireWritableRepository(view);
      checkRepository(next.repository);
    }
    if (!(next.keep?.last >= 1)) throw invalid("at least the last backup must be kept");
    if (next.maxPause < 1_000) throw invalid("the maximum pause must be at least 1s");
    checkSchedules(next, clock.now());
  }),
  writable(BACKUP_RECORDS, () => {
    throw invalid("only a backup writes its record");
  }),
  writable(REWINDS, () => {
    throw invalid("only the leader records a rewind");
  }),
  writable(OPERATIONS, (next, stored, { view, clock }) => {
    const isNew = next.phase === Phase.PHASE_WAITING;
    // A concurrent request took this id.
    if (isNew && stored) throw new CreelError("out_of_sequence");
    if (stored && next.phase === Phase.PHASE_FAILED) return checkCancel(stored);
    if (!isNew) throw invalid("a request can only start or cancel an operation");
    if (replacesData(next)) return checkReplacement(view, next, clock.now());
    requireConfig(view);
    if (next.kind !== "verify") requireWritableRepository(view);
  }),
];

/** Throws unless a move or a restore fits the cluster's state. */
function checkReplacement(view: StoreView, operation: Operation, now: Millis): void {
  const { kind, volumes, fromNodeId, toNodeId, snapshot } = operation;
  view.requireNode(toNodeId);
  if (!volumes[0]) throw invalid(`a ${kind} needs a volume`);
  for (const { name } of volumes) requireIdle(view, name);
  if (kind === "move") {
    const expected = moveOf(view, volumes[0].name, { from: fromNodeId, toNodeId }, now);
    // The volumes changed after the proposing manager read them. This error makes it retry.
    if (!isDeepStrictEqual(sourcesOf(expected), sourcesOf(operation)))
      throw new CreelError("out_of_sequence");
  } else if (snapshot) checkRestore(view, operation, snapshot, now);
  else checkUndo(view, operation);
}

const sourcesOf = ({ fromNodeId, volumes }: Operation): Set<string> =>
  new Set(volumes.map(({ name, fromCreatedAt }) => `${fromNodeId} ${name} ${fromCreatedAt}`));

/** An operation can be cancelled until it changes a volume, and while it only waits for its tasks. */
function checkCancel(operation: Operation): void {
  const { id, phase } = operation;
  if (phase > Phase.PHASE_FINISHING && phase !== Phase.PHASE_STARTING)
    throw conflict(
      `operation ${id} has ${isActive(operation) ? "begun to switch over, and can no longer be cancelled" : "ended"}`,
    );
}
