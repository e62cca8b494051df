// Status and problems of continuous backups (WAL streams).

import type { BackupResult } from "@creel/shared/api/backups";
import { timeText } from "@creel/shared/cron";
import { LOG_STREAMS } from "@creel/shared/kinds/backups";
import { policyOf } from "@creel/shared/policy";
import { type DetectedProblem, serviceSubject } from "../../../../diagnostics/causes/problem.ts";
import { isLive, type StoreView } from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import { allInstances, backedUpInstances } from "../../../volume-inventory/instances.ts";
import { continuousOf, writersOf } from "../../../volume-inventory/labels.ts";
import { formatVolumeName } from "../../../volume-inventory/volume-instance.ts";
import type { BackupProblem } from "../problems.ts";
import { desiredStreamFor, hasBaseBackup, isChainCurrent } from "./streams.ts";

/** The streams that lag, and those that have a gap. */
export function streamProblems(view: StoreView): BackupProblem[] {
  return view.list(LOG_STREAMS).flatMap(({ id, volume, trouble, gap }) => {
    const instance = (trouble || gap) && backedUpInstances(view).find(({ series }) => series === id);
    if (!instance) return [];
    const subject = `the continuous backup of ${formatVolumeName(volume)}`;
    const gapText = `${subject} has a gap, and continues from a new base backup`;
    return [
      ...(gap ? [{ instance, at: gap.since, text: `${gapText}: ${gap.message}` }] : []),
      ...(trouble ? [{ instance, at: trouble.since, text: `${subject} lags: ${trouble.message}` }] : []),
    ];
  });
}

/** Returns `Stream` if current commits are recoverable, `StreamWaitsFor` if not yet, and neither if no stream applies. */
export function streamStatusOf(
  view: StoreView,
  series: string,
): Pick<BackupResult, "Stream" | "StreamWaitsFor"> {
  const stream = view.of(LOG_STREAMS).get(series);
  const instance = stream && allInstances(view).find((each) => each.series === series);
  if (!stream || instance?.state !== "present" || !desiredStreamFor(view, instance)) return {};
  if (!isChainCurrent(view, stream, instance) || !hasBaseBackup(view, stream))
    return { StreamWaitsFor: "base" };
  if (!stream.streaming) return { StreamWaitsFor: "log" };
  return {
    Stream: {
      Receiver: nodeName(view, stream.receiverId),
      Synchronous: stream.synchronous,
      ...(stream.storedUntil > 0 && { StoredUntil: timeText(stream.storedUntil) }),
    },
  };
}

/** Reports running databases whose synchronous commits are blocked because no node receives their WAL. */
export function blockedCommitProblems(view: StoreView): DetectedProblem[] {
  return view
    .list(LOG_STREAMS)
    .flatMap(({ id, volume, synchronous, streaming, trouble }): DetectedProblem[] => {
      if (!synchronous || streaming || !trouble) return [];
      const instance = allInstances(view).find(({ series, state }) => series === id && state === "present");
      const writers = writersOf(instance?.services ?? [], volume);
      const service = writers.find(({ spec }) => policyOf(spec).backup.continuous) ?? writers[0];
      if (!service || !view.recordsOfService(service.id).some(isLive)) return [];
      const advice = continuousOf([service], volume)?.synchronous
        ? "to continue without a receiver, remove the label creel.backup.synchronous"
        : "run in the database: ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()";
      return [
        {
          ID: `backups/commits/${id}`,
          Kind: "commits-waiting",
          Severity: "critical",
          Summary: `${service.spec.name} cannot commit: no node receives its WAL`,
          Subject: serviceSubject(service),
          since: trouble.since,
          alertDelay: 10_000,
          causes: () => [trouble.message, advice],
        },
      ];
    });
}
