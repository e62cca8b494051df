import { append } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  inBatches,
  isFinished,
  isLive,
  isUpdating,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { gapsOf } from "../../scheduler/mod.ts";
import { newCause, setDesiredState } from "../actions.ts";
import { servicesToReconcile } from "../changed-services.ts";
import { lastRuns } from "../identity/containers.ts";
import { identityOf } from "../identity/policy.ts";
import type { Loop } from "../loop.ts";
import { predecessorOf } from "../readiness/required-ports.ts";
import { historyNeeded } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";
import { lastWorkingTask } from "../updater/outage.ts";

const DEFAULT_HISTORY = 5;

/** Removes finished tasks that are marked for removal or exceed the task history. */
export const reaper: Loop = (view, changed) => {
  const serviceIds = servicesToReconcile(view, changed);
  if (changed.full) for (const task of view.records()) serviceIds.add(task.serviceId);
  const remove: string[] = [];
  const mark: string[] = [];
  for (const id of serviceIds) {
    const service = view.service(id);
    for (const task of view.recordsOfService(id)) {
      if (isRemovable(task, service === undefined)) remove.push(task.id);
      else if (!service && task.desiredState < TaskState.TASK_STATE_REMOVE) mark.push(task.id);
    }
    if (service) append(remove, beyondHistory(view, service));
  }
  const cause = newCause(CauseKind.CAUSE_SERVICE_REMOVED);
  return { actions: [...setDesiredState(mark, TaskState.TASK_STATE_REMOVE, cause), ...removeTasks(remove)] };
};

function isRemovable(task: TaskRecord, serviceRemoved: boolean): boolean {
  const neverRan = task.state < TaskState.TASK_STATE_ASSIGNED;
  if (serviceRemoved || task.desiredState === TaskState.TASK_STATE_REMOVE)
    return neverRan || isFinished(task);
  return neverRan && !isWanted(task);
}

function beyondHistory(view: StoreView, service: Service): string[] {
  const limit = Math.max(view.cluster().spec?.taskHistoryLimit ?? DEFAULT_HISTORY, historyNeeded(service));
  const keepsContainers = identityOf(view, service).container.isKept;
  const lastWorking = isUpdating(service) ? lastWorkingTask(view, service) : undefined;
  // a slot holds its room by its last task
  const holding = new Set(limit === 0 ? gapsOf(view, service).map(({ last }) => last) : []);
  const ids: string[] = [];
  for (const slot of slotsOf(view, service).values()) {
    if (slot.length <= limit) continue;
    const finished = slot.filter((t) => isFinished(t) && t.desiredState === TaskState.TASK_STATE_SHUTDOWN);
    const starting = slot.findLast((task) => isLive(task) && task.runningSince === 0);
    const needed = [
      ...(keepsContainers ? lastRuns(slot) : []),
      starting && predecessorOf(view, service, starting),
      lastWorking,
    ];
    for (const task of finished.slice(0, Math.max(0, finished.length - limit)))
      if (!needed.includes(task) && !holding.has(task)) ids.push(task.id);
  }
  return ids;
}

function removeTasks(taskIds: string[]): Action[] {
  return inBatches(taskIds).map((batch) => ({ kind: { $case: "removeTasks", value: { taskIds: batch } } }));
}
