// What is wrong with a stream, by the reports of its nodes.
import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import type { LogOffered, LogReceived, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { concerns, isActive, operationsIn } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { hasBase } from "./streams.ts";

const REPOSITORY_LAG_MS = 60_000;
/** Uploads may wait for so long for the cluster's own prune. */
const PRUNE_MS = 3_600_000;
/** A chain may be without a base backup for so long, such as after a restore. */
const BASE_LATE_MINUTES = 10;

/** Empty unless the repository is behind the receiver. */
export function unstoredText(view: StoreView, { unstoredFor, storeError }: LogReceived, now: Millis): string {
  const isPruning = operationsIn(view).some(
    ({ kind, phase, phaseSince }) =>
      kind === "prune" && now - phaseSince < (phase === Phase.PHASE_RUNNING ? PRUNE_MS : REPOSITORY_LAG_MS),
  );
  if (isPruning && (storeError === "" || storeError.includes(" is locked: "))) return "";
  if (storeError) return `WAL uploads to the repository are failing: ${storeError}`;
  return unstoredFor > REPOSITORY_LAG_MS ? "the repository is more than a minute behind" : "";
}

/** Empty unless the base backup without which the log is of no use has waited or run for long. */
export function lateBaseText(view: StoreView, stream: LogStream, now: Millis): string {
  if (hasBase(view, stream)) return "";
  const backup = operationsIn(view).find(
    (each) => each.kind === "backup" && isActive(each) && concerns(each, stream.volume),
  );
  return backup?.meta && now - backup.meta.createdAt > BASE_LATE_MINUTES * 60_000
    ? `new commits have no backup, as its base backup is not done after ${BASE_LATE_MINUTES} minutes (creel operation ls shows it as ${backup.id})`
    : "";
}

/** Whether the chain cannot go on, and with which gap; a new database has none. `report`: of the receiver, if it has answered. */
export function breakIn(
  { chain, stored }: LogStream,
  { layout, keepsChain, oldest, position }: LogOffered,
  report: LogReceived | undefined,
): { gap: string } | undefined {
  if (!chain.layout) return undefined;
  if (layout.system !== chain.layout.system) return { gap: "" };
  const reached = Math.max(stored, report?.piece?.to ?? 0);
  if (!keepsChain || !isDeepStrictEqual({ ...layout }, { ...chain.layout }) || position < reached)
    return { gap: "the database's files were replaced, or its replication slot was dropped" };
  // a receiver that is connected may be further than it has said
  if (report && !report.streaming && reached < oldest)
    return { gap: "the database dropped WAL that no receiver had, to keep its disk from filling up" };
  return undefined;
}
