import { isNonEmpty, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cause, CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { type ServiceVersion, versionOf } from "../../state/feature-state/mod.ts";
import {
  isFinished,
  isReplicated,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { createTasks } from "./actions.ts";
import { DEADLINE_MS, startWait } from "./readiness/start-waits.ts";
import { byAge, tasksInSlot } from "./slots.ts";

/** The progress of replacing a task by one on another node. */
export interface Handover {
  /** Newer tasks of the slot, except those on nodes that are down or drained. */
  replacements: TaskRecord[];
  /**
   * `none`: no replacement exists; `starting`: wait for it; `ready`: the old task can stop; `failed`: the replacement
   * does not start.
   */
  state: "none" | "starting" | "ready" | "failed";
  /** When a starting replacement counts as failed. */
  until: Millis;
}

/** The desired state of a new replacement: READY if the old task has to stop before it starts, as with a local volume. */
export function replacementState({ spec }: Service): TaskState {
  return policyOf(spec).moves.order === "stop-first"
    ? TaskState.TASK_STATE_READY
    : TaskState.TASK_STATE_RUNNING;
}

/**
 * The progress of replacing a running task; undefined if the service is not replicated. Ignores stopped replacements from
 * earlier attempts: those created before `since` or, if it is omitted, those that were cancelled.
 */
export function handoverOf(
  view: StoreView,
  task: TaskRecord,
  now: Millis,
  since?: Millis,
): Handover | undefined {
  const service = versionOf(view, task);
  if (!service || !isReplicated(service)) return undefined;
  const isOfThisAttempt = (t: TaskRecord) => (since === undefined ? !wasCancelled(t) : t.createdAt >= since);
  const replacements = tasksInSlot(view, service, task)
    .filter((t) => isWanted(t) || isOfThisAttempt(t))
    .filter((t) => byAge(t, task) > 0 && !(t.nodeId !== "" && isUnavailable(view.node(t.nodeId))));
  if (!isNonEmpty(replacements)) return { replacements, state: "none", until: 0 };
  const [first] = replacements;
  const wait = startWait(view, service, first);
  const until = wait && wait.kind !== "health" ? wait.until : first.createdAt + DEADLINE_MS.long;
  const readyState = replacementState(service);
  if (replacements.some((t) => t.state >= readyState && !isFinished(t)))
    return { replacements, state: "ready", until };
  const failed = now >= until || replacements.some(isFinished) || replacements.some(isUnschedulable);
  return { replacements, state: failed ? "failed" : "starting", until };
}

/** Starts a handover by creating the replacement, which gets the task id `id`. */
export function startHandover(
  service: ServiceVersion,
  { slot }: TaskRecord,
  id: string,
  cause: Cause,
): Action[] {
  const task = { id, slot, nodeId: "", desiredState: replacementState(service) };
  return createTasks(service.id, [task], cause, service.oldVersion);
}

function wasCancelled({ madeBy, stoppedBy }: TaskRecord): boolean {
  return madeBy?.kind === CauseKind.CAUSE_REBALANCE || stoppedBy?.kind === CauseKind.CAUSE_SURPLUS;
}

function isUnschedulable(task: TaskRecord): boolean {
  return task.state <= TaskState.TASK_STATE_PENDING && task.err !== "";
}
