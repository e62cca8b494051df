import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import { isWanted, type StoreView, type TaskRecord } from "../../store/mod.ts";
import { newCause, setDesiredState } from "../actions.ts";
import { endedByItself } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

/**
 * Stops the tasks of a service that sleeps, and removes them. If it has a volume, each slot keeps one stopped container, so that
 * `docker volume prune` does not take the volume for unused. Tasks that have ended by themselves would count against the next wake.
 */
export function stopForSleep(view: StoreView, service: Service): Action[] {
  const hasVolume = service.spec.task.container?.mounts.some(isNamedVolume) ?? false;
  const stop: TaskRecord[] = [];
  const remove: TaskRecord[] = [];
  for (const slot of slotsOf(view, service).values()) {
    const tasks = slot.filter(({ desiredState }) => desiredState < TaskState.TASK_STATE_REMOVE);
    const kept = hasVolume
      ? tasks.findLast((task) => task.runningSince > 0 && !endedByItself(task))
      : undefined;
    if (kept && isWanted(kept)) stop.push(kept);
    for (const task of tasks) if (task !== kept) remove.push(task);
  }
  const cause = newCause(CauseKind.CAUSE_MODE, { detail: "the service sleeps" });
  const ids = (tasks: TaskRecord[]): string[] => tasks.map(({ id }) => id);
  return [
    ...setDesiredState(ids(stop), TaskState.TASK_STATE_SHUTDOWN, cause),
    ...setDesiredState(ids(remove), TaskState.TASK_STATE_REMOVE, cause),
  ];
}
