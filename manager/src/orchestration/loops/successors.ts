// An old task stops only when its successor is prepared. A successor that waits for that may be assigned what the old task holds.
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  isJob,
  isPerNode,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { createTasks, newCause, stopTasks } from "./actions.ts";
import { tasksInSlot } from "./slots.ts";
import { updateSettings } from "./update-settings.ts";

/** The old tasks that stop when this one is prepared, and that it starts after. */
export function awaitedTasks(view: StoreView, task: TaskRecord): TaskRecord[] {
  const service = view.service(task.serviceId);
  if (!service || isJob(service) || task.desiredState !== TaskState.TASK_STATE_READY) return [];
  const slot = tasksInSlot(view, service, task);
  const { startFirst } = updateSettings(service, updatePlanOf(view, service));
  if (startFirst && !lacksCapacityForBoth(service, slot)) return [];
  return slot.filter(
    (other) => other.specVersion < task.specVersion && isWanted(other) && occupiesNode(other),
  );
}

/** Whether the slot is updated stop-first although its update starts first. Its new task then names the old one as its cause. */
export function lacksCapacityForBoth({ specVersion }: Service, slot: readonly TaskRecord[]): boolean {
  return slot.some(
    (task) =>
      task.specVersion === specVersion &&
      task.madeBy?.kind === CauseKind.CAUSE_UPDATE &&
      task.madeBy.subject !== "",
  );
}

/** Replaces a pending task, which has no room beside the old one of its slot, by one that waits for the old one to stop. */
export function updateStopFirst(
  service: Service,
  pending: TaskRecord,
  old: TaskRecord,
  id: string,
): Action[] {
  const nodeId = isPerNode(service) ? pending.nodeId : "";
  const waiting = { id, slot: pending.slot, nodeId, desiredState: TaskState.TASK_STATE_READY };
  return [
    ...stopTasks([pending], newCause(CauseKind.CAUSE_SURPLUS)),
    ...createTasks(service.id, [waiting], newCause(CauseKind.CAUSE_UPDATE, { subject: old.id })),
  ];
}
