import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { readyTasks, updatePlanOf } from "../../../state/feature-state/mod.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import {
  conditionText,
  isLive,
  type StoreView,
  type TaskRecord,
  writesData,
} from "../../../state/store/mod.ts";
import { newCause, stopTasks } from "../actions.ts";
import { unservedMovedPort } from "../readiness/moved-ports.ts";
import type { StartWait } from "../readiness/start-waits.ts";
import { type UpdateSettings, updateSettings } from "../update-settings.ts";
import { rollbackEndsOutage } from "./outage.ts";
import { hasFailedUpdate, type SlotState } from "./slot-state.ts";

/** The task failure that fails an update. */
export interface UpdateTaskFailure {
  task: Pick<TaskRecord, "id" | "err">;
  /** A description to append to the task's name; absent if the task exited. */
  text?: string | undefined;
  /** Why it does not serve a port, if that is the failure. */
  portError?: string;
  /** It was running before the update. */
  isKept?: boolean;
  /** Replaces the failure action. */
  action?: "pause" | "rollback" | undefined;
}

/** Describes a task that is not ready, as a phrase that follows its name. */
export function startWaitText({ kind, reason, advice }: StartWait): string {
  return `${kind === "health" ? "is not ready" : "cannot be reached"}: ${reason}${advice}`;
}

/** Fails an update that points a route or published port to a port that its tasks do not serve. */
export function failureOfKeptTasks(view: StoreView, service: Service): UpdateTaskFailure | undefined {
  const unserved = unservedMovedPort(view, service);
  if (!unserved) return undefined;
  const { task, isDown } = unserved;
  const portError = `it ${conditionText(unserved)}`;
  const mayRestore = isDown && !writesData(task) && !updatePlanOf(view, service).isSupervised;
  const action = mayRestore ? "rollback" : undefined;
  return { task, text: `cannot be reached: ${portError}`, portError, isKept: true, action };
}

/** The first failure of a new task, if more slots have one than the settings allow. */
export function failureOfSlots(
  view: StoreView,
  service: Service,
  { monitor }: UpdateSettings,
  slots: SlotState[],
  now: Millis,
): UpdateTaskFailure | undefined {
  const failures = slots.flatMap((slot): UpdateTaskFailure[] => {
    const { ended, wait } = slot;
    if (ended && hasFailedUpdate(slot, monitor)) return [{ task: ended }];
    return wait && now >= wait.until ? [missedDeadline(wait)] : [];
  });
  const [first] = failures;
  if (!first || !exceedsFailureRatio(service, failures.length, slots.length)) return undefined;
  return rollbackEndsOutage(view, service, slots, now) ? { ...first, action: "rollback" } : first;
}

/** A rollback would stop a task that may be recovering or migrating its data. */
function missedDeadline(wait: StartWait): UpdateTaskFailure {
  const { task, kind, reason } = wait;
  const failure = { task, text: startWaitText(wait), ...(kind !== "health" && { portError: reason }) };
  return writesData(task) ? { ...failure, action: "pause" } : failure;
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
