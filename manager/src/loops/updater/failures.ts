// What makes an update fail.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Probation } from "@creel/shared/gen/cluster/v1/probation.ts";
import { validRoutesOf } from "@creel/shared/route-labels";
import { restartConditionOf } from "@creel/shared/stack";
import {
  errorCodeOf,
  hasFailed,
  hasMembers,
  isLive,
  isMisdirected,
  type StoreView,
  servingTasks,
  type TaskRecord,
} from "../../store/mod.ts";
import { newCause, setDesiredState } from "../actions.ts";
import { endedByItself, isRecycled } from "../restart-policy.ts";

/** How long a task may be out of the proxy's reach: if it listens on something else, and if it may only be slow. */
const UNREACHABLE_MS = { elsewhere: 45_000, slow: 5 * 60_000 };

/** The task for which an update fails. */
export interface Failure {
  task: TaskRecord;
  /** What is wrong, to follow the task's name; absent if it has ended. */
  text?: string;
}

/** When an update gives up on a new task that the proxy cannot reach; infinite for any other. */
export function unreachableAt({ spec }: Service, task: TaskRecord | undefined, monitor: Millis): Millis {
  if (!task || !isLive(task) || errorCodeOf(task) !== "unreachable") return Number.POSITIVE_INFINITY;
  const limit = UNREACHABLE_MS[isMisdirected(task) ? "elsewhere" : "slow"];
  const startPeriod = (spec?.task?.container?.healthcheck?.startPeriodNanos ?? 0) / 1e6;
  return task.updatedAt + Math.max(limit + startPeriod, monitor);
}

/** Whether the end of a task speaks against its version, however long it has run: it has failed, or was meant to go on. */
export function isBadEnd(service: Service, task: TaskRecord, { earlier, hasChecks }: Probation): boolean {
  const { spec } = service;
  if (isRecycled(service, task)) return false;
  if (hasFailed(task) || !endedByItself(task)) return hasFailed(task);
  const replacesServer = earlier.length > 0 && (hasChecks || spec?.mayEnd === true);
  return (
    restartConditionOf(spec) === "any" ||
    replacesServer ||
    validRoutesOf(spec).some(({ redirect }) => !redirect)
  );
}

/** What the comparison with the earlier version has found. */
export function faultOf(view: StoreView, probation: Probation | undefined): Required<Failure> | undefined {
  const task = probation?.fault && view.record(probation.fault.taskId);
  return task && { task, text: probation.fault?.text ?? "" };
}

/** Stops new tasks, provided that old ones serve: all, or only those that have not passed the comparison. */
export function withdraw(view: StoreView, service: Service, which: "all" | "withheld"): Action[] {
  // they would be missing together; the rollback takes them in turns
  if (hasMembers(service)) return [];
  const serving = new Set(servingTasks(view, service));
  const isNew = (task: TaskRecord) => task.specVersion === service.specVersion;
  if ([...serving].every(isNew)) return [];
  const tasks = view
    .recordsOfService(service.id)
    .filter((task) => isNew(task) && isLive(task))
    .filter((task) => which === "all" || (task.state === TaskState.TASK_STATE_RUNNING && !serving.has(task)));
  return setDesiredState(
    tasks.map(({ id }) => id),
    TaskState.TASK_STATE_SHUTDOWN,
    newCause(CauseKind.CAUSE_ROLLBACK),
  );
}
