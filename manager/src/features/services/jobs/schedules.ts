import { type Millis, maxOf, minOf } from "@creel/shared";
import { nextTime } from "@creel/shared/cron";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { JobSchedule, JobStatus, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf, type Schedule } from "@creel/shared/policy";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import { changedServices } from "../../../orchestration/loops/changed-services.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { isRehearsal, recoveryIn } from "../../volume-inventory/recovery.ts";
import { openRun, resultOfTasks, setJobStatus, withEndedRun, withNewRun, withSkippedRun } from "./runs.ts";

/** If the clock is set back by less than this, a job waits for it to catch up. */
const MAX_WAIT_MS = 5 * 60_000;
/**
 * After a larger step back, jobs with at most this interval resume at once. Others do not repeat runs already made for the next
 * 24 h.
 */
const FREQUENT_MS = 3_600_000;
const DAY_MS = 24 * 3_600_000;
const NOT_REPEATED = "the cluster was recovered from a backup, and may have completed this run before";

/**
 * Starts scheduled job runs and records their results. A single action both marks a scheduled time as handled and starts its
 * run, so that no run is duplicated.
 */
export function schedules(): Loop {
  /** The next wake-up time of each scheduled job. */
  const due = new Map<string, Millis>();
  return (view, changed, { now }) => {
    const ids = changedServices(view, changed);
    for (const [id, at] of due) if (at <= now || changed.nodes.size > 0) ids.add(id);
    const actions: Action[] = [];
    for (const id of ids) {
      due.delete(id);
      const job = view.service(id);
      if (!job?.jobStatus || !(job.jobStatus.schedule || hasSchedule(job.spec) || isUnrecorded(job)))
        continue;
      due.set(id, Number.POSITIVE_INFINITY);
      const { schedule } = policyOf(job.spec);
      const status = schedule ? advance(view, job, schedule, now) : withoutSchedule(job);
      if (status !== job.jobStatus) actions.push(setJobStatus(job, status));
      if (schedule) due.set(id, dueAt(status, schedule, isSuspended(view, status)));
    }
    return { actions, wakeAt: minOf([...due.values()]) };
  };
}

/** Syncs the status with the schedule. A new or changed schedule takes effect from now. */
export function withSchedule(status: JobStatus, schedule: Schedule, now: Millis): JobStatus {
  const times = `${schedule.pattern} ${schedule.timeZone}`;
  const known = status.schedule;
  const handledUntil = known?.times === times ? afterClockStep(known, schedule, now) : now;
  if (known?.times === times && known.handledUntil === handledUntil) return status;
  return {
    ...status,
    restingIteration: undefined,
    schedule: { ...known, times, handledUntil, runs: known?.runs ?? [] },
  };
}

/** Corrects `handledUntil` after the clock was set back. */
function afterClockStep({ handledUntil, runs }: JobSchedule, schedule: Schedule, now: Millis): Millis {
  if (handledUntil <= now + MAX_WAIT_MS) return handledUntil;
  const next = nextTime(schedule, now) ?? now;
  if ((nextTime(schedule, next) ?? Infinity) - next <= FREQUENT_MS) return now;
  const early = runs.filter(({ iteration, scheduledAt }) => iteration > 0 && scheduledAt < now + DAY_MS);
  return maxOf([now, ...early.map(({ scheduledAt }) => scheduledAt)]);
}

/** Whether scheduled runs are suspended: the job is paused, or the cluster is a rehearsal. */
export function isSuspended(view: StoreView, { schedule }: JobStatus): boolean {
  return schedule?.paused === true || isRehearsal(view);
}

function isUnrecorded(job: Service): boolean {
  return isDormantJob(job) && job.jobStatus?.restingIteration === undefined;
}

/** Clears the schedule record of a job without a valid schedule, and records whether the job is idle. */
function withoutSchedule(job: Service): JobStatus {
  const status = job.jobStatus!;
  if (!status.schedule && !isUnrecorded(job)) return status;
  return { ...status, schedule: undefined, restingIteration: isDormantJob(job) ? status.iteration : 0 };
}

function advance(view: StoreView, job: Service, schedule: Schedule, now: Millis): JobStatus {
  let status = withSchedule(job.jobStatus!, schedule, now);
  const open = openRun(status);
  const end = open && resultOfTasks(view, job, now);
  const recovery = recoveryIn(view)?.ancestors.at(-1)?.until ?? 0;
  // the clock may have been set back since
  const recoveredAt = recovery <= now ? recovery : 0;
  if (open && open.startedAt < recoveredAt && end?.result !== "succeeded")
    status = withEndedRun(status, "replaced", NOT_REPEATED, now);
  else if (end) status = withEndedRun(status, end.result, end.message, now);
  else if (open && schedule.timeoutMs > 0 && now >= open.startedAt + schedule.timeoutMs)
    status = withEndedRun(status, "timed out", "it took longer than creel.schedule.timeout allows", now);
  return isSuspended(view, status)
    ? status
    : startDueRun(skipUntil(status, schedule, recoveredAt, now), schedule, now);
}

/** Skips the times between the backup of a recovered cluster and its recovery. */
function skipUntil(status: JobStatus, schedule: Schedule, recoveredAt: Millis, now: Millis): JobStatus {
  const record = status.schedule;
  if (!record || record.handledUntil >= recoveredAt) return status;
  const scheduledAt = nextTime(schedule, record.handledUntil);
  if (scheduledAt === undefined || scheduledAt > recoveredAt) return status;
  const handled = { ...status, schedule: { ...record, handledUntil: recoveredAt } };
  return withSkippedRun(handled, { result: "skipped", message: NOT_REPEATED, scheduledAt }, now);
}

/** Handles the scheduled times that are due, coalescing them into one run. */
function startDueRun(before: JobStatus, schedule: Schedule, now: Millis): JobStatus {
  const record = before.schedule!;
  const { handledUntil } = record;
  const first = nextTime(schedule, handledUntil);
  if (first === undefined || first > now) return before;
  let status: JobStatus = { ...before, schedule: { ...record, handledUntil: now } };
  const scheduledAt = nextTime(schedule, Math.max(handledUntil, now - schedule.deadlineMs));
  if (scheduledAt !== first) {
    const message = "the cluster had no leader until its deadline";
    status = withSkippedRun(status, { result: "missed", message, scheduledAt: first }, now);
  }
  if (scheduledAt === undefined || scheduledAt > now) return status;
  if (openRun(status)) {
    if (schedule.overlap === "skip") {
      const message = "the previous run had not finished";
      return withSkippedRun(status, { result: "skipped", message, scheduledAt }, now);
    }
    status = withEndedRun(status, "replaced", "it was still running when the next run was due", now);
  }
  return withNewRun(status, scheduledAt, now);
}

function dueAt(status: JobStatus, schedule: Schedule, suspended: boolean): Millis {
  const open = openRun(status);
  return Math.min(
    (suspended ? undefined : nextTime(schedule, status.schedule!.handledUntil)) ?? Number.POSITIVE_INFINITY,
    open && schedule.timeoutMs > 0 ? open.startedAt + schedule.timeoutMs : Number.POSITIVE_INFINITY,
  );
}
