// Detects problems of a WAL stream from its nodes' reports.
import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import type { LogOffered, LogReceived, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { operationsIn } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { activeBackupOf, hasBaseBackup } from "./streams.ts";

const REPOSITORY_LAG_MS = 60_000;
/** How long the cluster's own prune may block uploads before that is reported. */
const PRUNE_MS = 3_600_000;
/** How long a chain may lack a base backup, for example after a restore. */
const BASE_LATE_MINUTES = 10;

/** Returns "" unless WAL uploads are failing or lagging. */
export function describeUploadProblem(
  view: StoreView,
  { unstoredFor, storeError }: LogReceived,
  now: Millis,
): string {
  const isPruning = operationsIn(view).some(
    ({ kind, phase, phaseSince }) =>
      kind === "prune" && now - phaseSince < (phase === Phase.PHASE_RUNNING ? PRUNE_MS : REPOSITORY_LAG_MS),
  );
  if (isPruning && (storeError === "" || storeError.includes(" is locked: "))) return "";
  if (storeError) return `WAL uploads to the repository are failing: ${storeError}`;
  return unstoredFor > REPOSITORY_LAG_MS ? "the repository is more than a minute behind" : "";
}

/** Returns "" unless the base backup is overdue. WAL cannot be restored without it. */
export function describeLateBaseBackup(view: StoreView, stream: LogStream, now: Millis): string {
  if (hasBaseBackup(view, stream)) return "";
  const backup = activeBackupOf(view, stream.volume);
  return backup?.meta && now - backup.meta.createdAt > BASE_LATE_MINUTES * 60_000
    ? `new commits have no backup, as its base backup is not done after ${BASE_LATE_MINUTES} minutes (creel operation ls shows it as ${backup.id})`
    : "";
}

/** Returns undefined if the chain can continue. Otherwise `gap` is the cause, or "" for a newly initialized database. */
export function detectChainBreak(
  { chain, stored }: LogStream,
  { layout, keepsChain, oldest, position }: LogOffered,
  report: LogReceived | undefined,
  isRewound = false,
): { gap: string } | undefined {
  if (!chain.layout) return undefined;
  if (layout.system !== chain.layout.system) return { gap: "" };
  if (isRewound) return { gap: "a disk has returned to a state before the last WAL upload" };
  const reached = Math.max(stored, report?.piece?.to ?? 0);
  if (!keepsChain || !isDeepStrictEqual({ ...layout }, { ...chain.layout }) || position < reached)
    return { gap: "the database's files were replaced, or its replication slot was dropped" };
  // A connected receiver may be ahead of its last report.
  if (report && !report.streaming && reached < oldest)
    return { gap: "the database dropped WAL that no receiver had, to keep its disk from filling up" };
  return undefined;
}
