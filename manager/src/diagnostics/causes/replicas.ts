import type { Millis } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskErrorCode } from "@creel/shared/verdict";
import { endedByItself, endedWithin, STARTUP_PERIOD } from "../../orchestration/loops/restart-policy.ts";
import { slotsOf } from "../../orchestration/loops/slots.ts";
import { expectedReplicas, sleepOf } from "../../state/feature-state/mod.ts";
import {
  errorCodeOf,
  hasFailed,
  isFinished,
  isJob,
  isOfCurrentRun,
  isPerNode,
  isReady,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** A slot is in a crash loop after so many ends within the window, until a task has run for `STABLE_MS`. */
const CRASHES = 3;
const CRASH_WINDOW_MS = 10 * 60_000;
const STABLE_MS = 60_000;
/** A new task may take its time to get its volumes, to listen and to become healthy. */
const STARTUP_WAITS: TaskErrorCode[] = ["volume-in-use", "unreachable", "unhealthy"];

/** A replica that does not run. */
export interface MissingReplica {
  since: Millis;
  /** Its first task is on its way, after a change by the user. */
  isStarting: boolean;
  /** The node whose loss is the reason; empty if there is another. */
  lostNodeId: string;
}

/** How the slots of a service are. */
export interface Replicas {
  /** Of a job: completions. */
  desired: number;
  /** Running, healthy, and on a node that is ready. */
  running: number;
  /** Those that have ended well and are not restarted now. */
  completed: number;
  missing: MissingReplica[];
  /** A failure of each slot that is in a crash loop, the earliest that is known, or of a job's slots that are not tried again. */
  failures: TaskRecord[];
  /** The tasks that have not ended, and for slots without any the last one. */
  tasks: TaskRecord[];
}

export function replicasOf(view: StoreView, service: Service, now: Millis): Replicas {
  const replicas: Replicas = { desired: 0, running: 0, completed: 0, missing: [], failures: [], tasks: [] };
  for (const all of slotsOf(view, service).values()) {
    const slot = isJob(service) ? all.filter((task) => isOfCurrentRun(service, task)) : all;
    const task = slot.findLast(isWanted) ?? slot.at(-1);
    for (const each of all) if (!isFinished(each) && each !== task) replicas.tasks.push(each);
    if (!task) continue;
    const counts = isWanted(task) || hasEndedForGood(view, service, task);
    if (counts || !isFinished(task)) replicas.tasks.push(task);
    if (!counts) continue;
    replicas.desired++;
    const failure = failureOf(service, slot, task, now);
    if (failure) replicas.failures.push(failure);
    if (slot.some((each) => runs(view, each))) replicas.running++;
    else if (hasCompleted(service, task)) replicas.completed++;
    else replicas.missing.push(missingReplica(view, slot, task));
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
  // a failed wake is one problem, through all further attempts
  for (const missing of replicas.missing)
    if (sleep?.failure) Object.assign(missing, { since: sleep.failure.since, isStarting: false });
  replicas.desired = expected;
  // and those whose tasks it has not stopped yet
  replicas.running = Math.min(replicas.running, replicas.desired);
  return replicas;
}

function runs(view: StoreView, task: TaskRecord): boolean {
  return task.state === TaskState.TASK_STATE_RUNNING && task.err === "" && isReady(view.node(task.nodeId));
}

/** Whether the task has ended by itself, and the restart policy leaves its slot empty. */
function hasEndedForGood(view: StoreView, service: Service, task: TaskRecord): boolean {
  if (task.desiredState === TaskState.TASK_STATE_REMOVE || !endedByItself(task)) return false;
  return isJob(service) || !isPerNode(service) || !isUnavailable(view.node(task.nodeId));
}

/** Also if the next task waits for its time: a service may exit with 0 to be restarted after its delay. */
function hasCompleted(service: Service, { state, desiredState, madeBy }: TaskRecord): boolean {
  if (state === TaskState.TASK_STATE_COMPLETE) return true;
  const rests = madeBy?.kind === CauseKind.CAUSE_RESTART && madeBy.detail === "" && madeBy.backoff > 0;
  return rests && !isJob(service) && desiredState === TaskState.TASK_STATE_READY;
}

function failureOf(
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
      (hasFailed(each) || (endedByItself(each) && endedWithin(each, STARTUP_PERIOD))),
  );
  // the backoff also counts tasks that the history no longer has
  return crashes.length >= CRASHES || task.madeBy.backoff > CRASHES ? (crashes[0] ?? task) : undefined;
}

function missingReplica(view: StoreView, slot: TaskRecord[], task: TaskRecord): MissingReplica {
  const { madeBy, nodeId } = task;
  const movedFrom = madeBy?.kind === CauseKind.CAUSE_NODE_DOWN ? madeBy.subject : "";
  const lostNodeId = [nodeId, movedFrom].find((id) => view.node(id) && !isReady(view.node(id))) ?? "";
  const hasRun = task.state >= TaskState.TASK_STATE_RUNNING;
  const code = errorCodeOf(task);
  const isReplacement = madeBy?.kind === CauseKind.CAUSE_RESTART || movedFrom !== "";
  // An update creates the task at once, but its predecessor may run on for its whole grace period.
  const stopped = isReplacement ? [] : slot.filter((each) => isFinished(each) && each.runningSince > 0);
  const dueAt = stopped.reduce((latest, { updatedAt }) => Math.max(latest, updatedAt), task.createdAt);
  return {
    since: hasRun ? Math.max(task.updatedAt, view.node(nodeId)?.status?.since ?? 0) : dueAt,
    isStarting: !hasRun && !isReplacement && (code === undefined || STARTUP_WAITS.includes(code)),
    lostNodeId,
  };
}
