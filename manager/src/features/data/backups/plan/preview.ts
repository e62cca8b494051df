// Describes a restore before it starts, and holds it to that description.
import { createHash } from "node:crypto";
import { CreelError } from "@creel/shared";
import type { RestorePlan } from "@creel/shared/api/backups";
import { timeText } from "@creel/shared/cron";
import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { involvesVolume, operationsIn } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import { restoreWarning } from "../nearly-empty.ts";
import { formerDataAdvice } from "../undo.ts";

export function describeRestore(view: StoreView, restore: Operation): RestorePlan {
  const { volumes, toNodeId } = restore;
  return {
    Node: nodeName(view, toNodeId),
    Volumes: volumes.map(({ name, snapshot, replay }) => ({
      Name: name,
      ...(snapshot && snapshot.method !== "standby" && { Snapshot: snapshot.id }),
      Time: timeText(snapshot?.time ?? 0),
      ...(replay && { ReplaysUntil: timeText(replay.until) }),
    })),
    Undo: undoAdvice(view, restore),
    Warnings: volumes.flatMap(
      ({ snapshot, replay }) => (snapshot && restoreWarning(view, snapshot)) || replay?.note || [],
    ),
    Version: versionOf(view, restore),
  };
}

function undoAdvice(view: StoreView, restore: Operation): string | undefined {
  if (restore.fromNodeId === restore.toNodeId)
    return `To get replaced data back, run creel backup undo ${restore.volumes[0]?.name}.`;
  const advice = formerDataAdvice(view, restore);
  return advice && `The ${advice}.`;
}

/** Returns the restore, unless it differs from the plan that had this version. */
export function requirePlanned(
  view: StoreView,
  restore: Operation,
  version: number | null | undefined,
): Operation {
  if (typeof version === "number" && version !== versionOf(view, restore))
    throw new CreelError("out_of_sequence");
  return restore;
}

/** Covers the volumes' last restore, so that a plan works once. It omits the end of the WAL, which grows with each commit. */
function versionOf(view: StoreView, { volumes, toNodeId }: Operation): number {
  const last = operationsIn(view).findLast(
    (each) => each.kind === "restore" && volumes.some(({ name }) => involvesVolume(each, name)),
  );
  const sources = volumes.map(({ name, snapshot, replay }) => [name, snapshot?.id, replay !== undefined]);
  return createHash("sha256")
    .update(JSON.stringify([sources, toNodeId, last?.id]))
    .digest()
    .readUIntBE(0, 6);
}
