import { type Millis, maxOf } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskErrorCode } from "@creel/shared/verdict";
import { mayStillBeRunning } from "../../orchestration/loops/jobs/run.ts";
import { endedWithin, exitedOnItsOwn, STARTUP_PERIOD } from "../../orchestration/loops/restart-policy.ts";
import { slotsOf } from "../../orchestration/loops/slots.ts";
import { expectedReplicas, hasTwoVersions, sleepOf } from "../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  errorCodeOf,
  hasFailed,
  isFinished,
  isJob,
  isOfCurrentRun,
  isPerNode,
  isReady,
  isUnavailable,
  isUnreported,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** A slot is in a crash loop after this many crashes within the window, until a task has run for `STABLE_MS`. */
const CRASH_LOOP_THRESHOLD = 3;
const CRASH_WINDOW_MS = 10 * 60_000;
const STABLE_MS = 60_000;
/** Errors that are normal while a new task waits for its volumes, opens its ports and becomes healthy. */
const STARTUP_WAITS: TaskErrorCode[] = ["volume-in-use", "unreachable", "unhealthy"];

/** A replica that does not run. */
export interface MissingReplica {
  since: Millis;
  /** Its first task is starting after a change by the user. */
  isStarting: boolean;
  /** The node whose loss caused this; empty for any other cause. */
  lostNodeId: string;
}

export interface ReplicaStatus {
  /** For a job, the number of completions. */
  desired: number;
  /** Running, healthy, and on a node that is ready. */
  running: number;
  /** Of the missing replicas, those that ran when their node last reported, before an outage of the managers. */
  unreported: number;
  /** Replicas that exited successfully and are not currently being restarted. */
  completed: number;
  missing: MissingReplica[];
  /** The earliest known failure of each crash-looping slot, and a job's failed tasks that will not be retried. */
  failures: TaskRecord[];
  /** All unfinished tasks, plus the last task of each slot that has none. */
  tasks: TaskRecord[];
}

/** "1 of 3 tasks running, 2 not reported yet" */
export function runningText({
  desired,
  running,
  unreported,
}: Pick<ReplicaStatus, "desired" | "running" | "unreported">): string {
  const tasks = plural(desired, "task");
  if (unreported > 0 && unreported >= desired) return `${tasks} not reported yet`;
  return `${running} of ${tasks} running${unreported > 0 ? `, ${unreported} not reported yet` : ""}`;
}

export function replicaStatusOf(view: StoreView, service: Service, now: Millis): ReplicaStatus {
  const replicas: ReplicaStatus = {
    desired: 0,
    running: 0,
    unreported: 0,
    completed: 0,
    missing: [],
    failures: [],
    tasks: [],
  };
  const hasCanary = hasTwoVersions(view, service);
  // a canary's tasks are no replicas: they do not stand in for an old task
  const isReplica = (task: TaskRecord): boolean =>
    isJob(service) ? isOfCurrentRun(service, task) : !hasCanary || task.specVersion !== service.specVersion;
  for (const all of slotsOf(view, service).values()) {
    const slot = all.filter(isReplica);
    const task = slot.findLast(isWanted) ?? slot.at(-1);
    for (const each of all) if (!isFinished(each) && each !== task) replicas.tasks.push(each);
    if (!task) continue;
    const counts = isWanted(task) || hasExitedPermanently(view, service, task);
    if (counts || !isFinished(task)) replicas.tasks.push(task);
    if (!counts) continue;
    replicas.desired++;
    const failure = slotFailure(service, slot, task, now);
    if (failure) replicas.failures.push(failure);
    if (slot.some((each) => acceptsTraffic(each) && isReady(view.node(each.nodeId)))) replicas.running++;
    else if (hasCompleted(service, task)) replicas.completed++;
    else {
      replicas.missing.push(missingReplica(view, slot, task, now));
      if (slot.some((each) => acceptsTraffic(each) && isUnreported(view.node(each.nodeId))))
        replicas.unreported++;
    }
  }
  const mode = service.spec?.mode;
  if (mode?.$case === "replicatedJob") replicas.desired = mode.value.totalCompletions;
  if (mode?.$case !== "replicated") return replicas;
  const expected = expectedReplicas(view, service);
  const sleep = sleepOf(view, service.id);
  // slots for which the leader has not created a task yet
  if (replicas.desired < expected) {
    const since = Math.max(
      service.meta?.updatedAt ?? now,
      sleep?.since ?? 0,
      service.scaling?.changes.at(-1)?.at ?? 0,
    );
    replicas.missing.push({ since, isStarting: true, lostNodeId: "" });
  }
  // a failed wake-up remains the same problem across retries
  for (const missing of replicas.missing)
    if (sleep?.failure) Object.assign(missing, { since: sleep.failure.since, isStarting: false });
  replicas.desired = expected;
  // ignore surplus tasks that the leader has not stopped yet
  replicas.running = Math.min(replicas.running, replicas.desired);
  return replicas;
}

/** Whether the task exited on its own and the restart policy leaves its slot empty. */
function hasExitedPermanently(view: StoreView, service: Service, task: TaskRecord): boolean {
  if (service.stopped || task.desiredState === TaskState.TASK_STATE_REMOVE || !exitedOnItsOwn(task))
    return false;
  return isJob(service) || !isPerNode(service) || !isUnavailable(view.node(task.nodeId));
}

/** Also true while the next task waits out its restart delay: a service may exit with code 0 in order to run periodically. */
function hasCompleted(service: Service, { state, desiredState, madeBy }: TaskRecord): boolean {
  if (state === TaskState.TASK_STATE_COMPLETE) return true;
  const isBetweenRuns =
    madeBy?.kind === CauseKind.CAUSE_RESTART && madeBy.detail === "" && madeBy.backoff > 0;
  return isBetweenRuns && !isJob(service) && desiredState === TaskState.TASK_STATE_READY;
}

/** The earliest known crash of a slot that is in a crash loop, or a job's final failure. `task` is the slot's present one. */
export function slotFailure(
  service: Service,
  slot: TaskRecord[],
  task: TaskRecord,
  now: Millis,
): TaskRecord | undefined {
  if (!isWanted(task)) return isJob(service) && hasFailed(task) ? task : undefined;
  if (task.madeBy?.kind !== CauseKind.CAUSE_RESTART || task.state === TaskState.TASK_STATE_COMPLETE)
    return undefined;
  if (task.state === TaskState.TASK_STATE_RUNNING && now - task.runningSince >= STABLE_MS) return undefined;
  const crashes = slot.filter(
    (each) =>
      each.specVersion === task.specVersion &&
      each.updatedAt >= now - CRASH_WINDOW_MS &&
      (hasFailed(each) || (exitedOnItsOwn(each) && endedWithin(each, STARTUP_PERIOD))),
  );
  // the backoff also counts tasks that the history no longer has
  return crashes.length >= CRASH_LOOP_THRESHOLD || task.madeBy.backoff > CRASH_LOOP_THRESHOLD
    ? (crashes[0] ?? task)
    : undefined;
}

function missingReplica(view: StoreView, slot: TaskRecord[], task: TaskRecord, now: Millis): MissingReplica {
  const { madeBy, nodeId } = task;
  const movedFrom = madeBy?.kind === CauseKind.CAUSE_NODE_DOWN ? madeBy.subject : "";
  const lostNodeId = [nodeId, movedFrom].find((id) => view.node(id) && !isReady(view.node(id))) ?? "";
  const hasRun = task.state >= TaskState.TASK_STATE_RUNNING;
  const code = errorCodeOf(task);
  const isReplacement = madeBy?.kind === CauseKind.CAUSE_RESTART || movedFrom !== "";
  // An update creates the task at once, but its predecessor may run on for its whole grace period.
  const earlier = isReplacement ? [] : slot.filter((each) => !isWanted(each) && each.runningSince > 0);
  const endOf = (each: TaskRecord): Millis => (mayStillBeRunning(view, each) ? now : each.updatedAt);
  const dueAt = maxOf(earlier.map(endOf), task.createdAt);
  return {
    since: hasRun ? Math.max(task.updatedAt, view.node(nodeId)?.status?.since ?? 0) : dueAt,
    isStarting: !hasRun && !isReplacement && (code === undefined || STARTUP_WAITS.includes(code)),
    lostNodeId,
  };
}
