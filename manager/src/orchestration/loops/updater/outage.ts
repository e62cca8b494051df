import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isSameTask, MANAGED_PARTS } from "@creel/shared/spec-differences";
import { sleepOf } from "../../../state/feature-state/mod.ts";
import { type StoreView, type TaskRecord, taskPorts, writesData } from "../../../state/store/mod.ts";
import { backendTasks } from "../lost-tasks.ts";
import { exitedOnItsOwn } from "../restart-policy.ts";
import { updateSettings } from "../update-settings.ts";
import type { SlotState } from "./slot-state.ts";

const SAME_CONTAINER = [...MANAGED_PARTS, "credentials", "forceUpdate"] as const;

/**
 * Whether a failed update would leave the service down if it paused, and a rollback would bring it back. With data it is never
 * certain that it would: the new version may be recovering the data, or have converted it.
 */
export function rollbackEndsOutage(
  view: StoreView,
  service: Service,
  slots: SlotState[],
  now: Millis,
): boolean {
  const { spec, previousSpec, specVersion } = service;
  if (!previousSpec || writesData({ spec: spec.task }) || writesData({ spec: previousSpec.task }))
    return false;
  const { monitor } = updateSettings(service);
  // a new task that is still being monitored may fail like the one that has
  const serves = (task: TaskRecord): boolean =>
    (task.specVersion !== specVersion || (task.runningSince > 0 && now - task.runningSince >= monitor)) &&
    !hasStoppedListening(task);
  // a host-mode port is served by one replica, for which no other can stand in
  const hasLostHostPort =
    taskPorts(previousSpec.endpoint?.ports ?? []).host.length > 0 &&
    slots.some(({ old, isReplaced }) => old.length === 0 && !isReplaced);
  if (!hasLostHostPort && backendTasks(view, service).some(serves)) return false;
  return sleepOf(view, service.id) !== undefined || lastWorkingTask(view, service) !== undefined;
}

/** The evidence that the previous version works: a task of it that was ready, and had not exited when the update began. */
export function lastWorkingTask(view: StoreView, service: Service): TaskRecord | undefined {
  const { previousSpec, specVersion, updateStatus } = service;
  return view
    .recordsOfService(service.id)
    .findLast(
      (task) =>
        task.specVersion !== specVersion &&
        task.runningSince > 0 &&
        !(exitedOnItsOwn(task) && task.updatedAt < (updateStatus?.startedAt ?? 0)) &&
        previousSpec &&
        isSameTask(task.spec, previousSpec.task, SAME_CONTAINER),
    );
}

function hasStoppedListening({ listeners }: TaskRecord): boolean {
  return listeners?.open.length === 0 && listeners.stopped.length > 0;
}
