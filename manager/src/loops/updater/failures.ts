// What makes an update fail.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  conditionText,
  errorCodeOf,
  hasMembers,
  isLive,
  isMisdirected,
  type PortFault,
  readyTasks,
  type StoreView,
  type TaskRecord,
} from "../../store/mod.ts";
import { newCause, setDesiredState } from "../actions.ts";
import { updateSettings } from "./settings.ts";

/** How long a task may be out of the proxy's reach: if it listens on something else, and if it may only be slow. */
const UNREACHABLE_MS = { elsewhere: 45_000, slow: 5 * 60_000 };

/** The task for which an update fails. */
export interface Failure {
  task: Pick<TaskRecord, "id" | "err">;
  /** What is wrong, to follow the task's name; absent if it has ended. */
  text?: string | undefined;
  /** Why it does not serve a port, if that is the failure. */
  obstacle?: string;
  /** It was running before the update. */
  isKept?: boolean;
}

/** The failure of a task that does not serve a port. */
export function portFailure(fault: Pick<PortFault, "task" | "port">): Failure {
  const obstacle = `it ${conditionText(fault)}`;
  return { task: fault.task, text: `cannot be reached: ${obstacle}`, obstacle };
}

/** When an update gives up on a new task that the proxy cannot reach; infinite for any other. */
export function unreachableAt({ spec }: Service, task: TaskRecord | undefined, monitor: Millis): Millis {
  if (!task || !isLive(task) || errorCodeOf(task) !== "unreachable") return Number.POSITIVE_INFINITY;
  const limit = UNREACHABLE_MS[isMisdirected(task) ? "elsewhere" : "slow"];
  const startPeriod = (spec?.task?.container?.healthcheck?.startPeriodNanos ?? 0) / 1e6;
  return task.updatedAt + Math.max(limit + startPeriod, monitor);
}

/** Whether new tasks have failed in more slots than the service's settings allow. */
export function exceedsFailureRatio(service: Service, failedSlots: number, slots: number): boolean {
  return failedSlots / slots > updateSettings(service).maxFailureRatio;
}

/** Stops new tasks, provided that old ones are ready: all, or only those that are not cleared. */
export function withdraw(view: StoreView, service: Service, which: "all" | "withheld"): Action[] {
  // they would be missing together; the rollback takes them in turns
  if (hasMembers(service)) return [];
  const { old, withheld } = readyTasks(view, service);
  if (old.length === 0) return [];
  const isNew = (task: TaskRecord): boolean => task.specVersion === service.specVersion && isLive(task);
  const tasks = which === "all" ? view.recordsOfService(service.id).filter(isNew) : withheld;
  return setDesiredState(
    tasks.map(({ id }) => id),
    TaskState.TASK_STATE_SHUTDOWN,
    newCause(CauseKind.CAUSE_ROLLBACK),
  );
}
