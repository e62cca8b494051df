import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cause, CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isWanted, type TaskRecord } from "../store/mod.ts";
import { createTasks, newCause } from "./actions.ts";
import type { LoopContext } from "./loop.ts";

/**
 * Of one service's tasks so many may be on their way to running. Its other slots stay empty until then, so that a typo in the
 * number of replicas makes no more tasks than the nodes can run, and these.
 */
export const MAX_WAITING = 2_000;

/** How many more tasks a service with these may get now. */
export function roomBeside(tasks: TaskRecord[]): number {
  let room = MAX_WAITING;
  for (const task of tasks) if (task.state < TaskState.TASK_STATE_RUNNING && isWanted(task)) room--;
  return Math.max(0, room);
}

/**
 * Creates a task for each slot. `previous` returns the earlier tasks of a slot; the new task has the cause that stopped
 * the last one.
 */
export function fillSlots(
  service: Service,
  slots: number[],
  previous: (slot: number) => TaskRecord[] | undefined,
  { newId }: LoopContext,
): Action[] {
  const scaledUp = newCause(CauseKind.CAUSE_MODE);
  const tasks = new Map<Cause, NewTask[]>();
  for (const slot of slots) {
    const cause = previous(slot)?.at(-1)?.stoppedBy ?? scaledUp;
    const task = { id: newId(), slot, nodeId: "", desiredState: TaskState.TASK_STATE_RUNNING };
    const sameCause = tasks.get(cause);
    if (sameCause) sameCause.push(task);
    else tasks.set(cause, [task]);
  }
  return [...tasks].flatMap(([cause, newTasks]) => createTasks(service.id, newTasks, cause));
}
