import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { readyTasks } from "../../../state/feature-state/mod.ts";
import { hasMembers, isLive, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { newCause, stopTasks } from "../actions.ts";
import { updateSettings } from "./settings.ts";

/** The task failure that fails an update. */
export interface UpdateTaskFailure {
  task: Pick<TaskRecord, "id" | "err">;
  /** A description to append to the task's name; absent if the task exited. */
  text?: string | undefined;
  /** Why it does not serve a port, if that is the failure. */
  portError?: string;
  /** It was running before the update. */
  isKept?: boolean;
  /** The update rolls back instead of pausing, since a port would stay down. */
  mustRestore?: boolean;
}

/** The failure of a task that does not serve a port. */
export function portFailure(task: TaskRecord, portError: string): UpdateTaskFailure {
  return { task, text: `cannot be reached: ${portError}`, portError };
}

/** Whether new tasks have failed in more slots than the service's settings allow. */
export function exceedsFailureRatio(service: Service, failedSlots: number, slots: number): boolean {
  return failedSlots / slots > updateSettings(service).maxFailureRatio;
}

/**
 * Stops new tasks, provided that old ones are ready. `which` selects all new tasks, or only those not yet cleared for traffic.
 */
export function stopNewTasks(view: StoreView, service: Service, which: "all" | "withheld"): Action[] {
  // members must not stop together; the rollback replaces them one at a time
  if (hasMembers(service)) return [];
  const { old, withheld } = readyTasks(view, service);
  if (old.length === 0) return [];
  const isNew = (task: TaskRecord): boolean => task.specVersion === service.specVersion && isLive(task);
  const tasks = which === "all" ? view.recordsOfService(service.id).filter(isNew) : withheld;
  return stopTasks(tasks, newCause(CauseKind.CAUSE_ROLLBACK));
}
