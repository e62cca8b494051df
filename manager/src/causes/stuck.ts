import type { Millis } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { failedAtStartup, STARTUP_PERIOD } from "../loops/restart-policy.ts";
import { byAge, slotsOf } from "../loops/slots.ts";
import { fitsSpec } from "../scheduler/mod.ts";
import {
  acceptsTasks,
  findPortClash,
  hasFailed,
  isFinished,
  isJob,
  isOfCurrentRun,
  isPerNode,
  isWanted,
  type StoreView,
  type TaskRecord,
  withRequestedPorts,
} from "../store/mod.ts";
import { failureText } from "./format.ts";

/** A task without a node for so long is unlikely to get one. */
const UNPLACED_MS = 5_000;
/** Another service of the stack releases a port sooner, as clients update one service after the other. */
const AWAITED_MS = 3_000;
/**
 * Consecutive tasks that could not be set up (no such image, no such mount). With more suitable nodes than this, each of
 * them may fail once.
 */
const MAX_REJECTIONS = 3;
/** Consecutive tasks that failed at their start. */
const MAX_FAILURES = 5;

/**
 * Why a service cannot reach its desired state without intervention: no node can run a task, a task repeatedly fails at
 * its start, or a failed task is not restarted. Empty if the service has reached that state, or while any task still
 * makes progress.
 */
export function stuckText(view: StoreView, service: Service, now: Millis): string {
  let cause = now - (service.meta?.updatedAt ?? 0) < AWAITED_MS ? "" : awaitedPortText(view, service);
  const maxRejections = () => {
    if (isPerNode(service)) return MAX_REJECTIONS;
    const suitable = view.nodes().filter((node) => acceptsTasks(node) && fitsSpec(service.spec!.task!, node));
    return Math.max(MAX_REJECTIONS, suitable.length);
  };
  // what has ended with an earlier spec, or in an earlier run, says nothing about this one
  const counts = (task: TaskRecord) =>
    !isFinished(task) ||
    (isJob(service) ? isOfCurrentRun(service, task) : task.specVersion === service.specVersion);
  for (const tasks of slotsOf(view, service).values()) {
    const text = slotText(tasks.filter(counts), now, maxRejections);
    if (text === undefined) return "";
    cause ||= text;
  }
  return cause;
}

/** Which published port the service awaits from another one; empty if none. */
export function awaitedPortText(view: StoreView, { id, spec }: Service): string {
  if (!spec?.endpoint?.ports.some(({ awaitedPort }) => awaitedPort)) return "";
  const clash = findPortClash(view.services(), id, withRequestedPorts(spec), { ingressOnly: false });
  return clash
    ? `port ${clash.port} is published by service ${clash.service}: one of them needs another port`
    : "";
}

/** Why a slot cannot reach its desired state; empty if it has, undefined while it may. */
function slotText(tasks: TaskRecord[], now: Millis, maxRejections: () => number): string | undefined {
  const task = tasks.filter(isWanted).sort(byAge).at(-1);
  if (!task) return finalFailure(tasks);
  if (task.state === TaskState.TASK_STATE_COMPLETE) return "";
  if (task.state === TaskState.TASK_STATE_RUNNING && now - task.runningSince >= STARTUP_PERIOD) return "";
  if (task.state <= TaskState.TASK_STATE_PENDING && task.err !== "") {
    return now - task.statusAt >= UNPLACED_MS ? task.err : undefined;
  }
  const failure = repeatedFailure(tasks, task, maxRejections);
  if (failure !== undefined) return failure;
  return task.state === TaskState.TASK_STATE_RUNNING && task.err === "" ? "" : undefined;
}

/** For a slot without a desired task: the failure of the last task if it is not restarted. */
function finalFailure(tasks: TaskRecord[]): string {
  const last = tasks.at(-1);
  if (!last || !hasFailed(last) || last.desiredState !== TaskState.TASK_STATE_SHUTDOWN) return "";
  return `${failureText(last.err)}; its restart policy prevents a restart`;
}

/** The failure that made the managers restart the task, once it has happened often enough. */
function repeatedFailure(
  tasks: TaskRecord[],
  task: TaskRecord,
  maxRejections: () => number,
): string | undefined {
  const { madeBy } = task;
  if (madeBy?.kind !== CauseKind.CAUSE_RESTART) return undefined;
  const ended = tasks.filter((other) => isFinished(other) && hasFailed(other)).at(-1);
  if (!ended) return undefined;
  if (ended.state === TaskState.TASK_STATE_REJECTED) {
    return madeBy.count >= maxRejections() ? `${ended.err} (${madeBy.count} times in a row)` : undefined;
  }
  return failedAtStartup(ended) && madeBy.count >= MAX_FAILURES
    ? `${failureText(ended.err)} (${madeBy.count} times in a row)`
    : undefined;
}
