import { append } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import {
  acceptsTasks,
  isJob,
  isOfCurrentRun,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../store/mod.ts";
import { createTasks, newCause, setDesiredState } from "../actions.ts";
import { changedServices } from "../changed-services.ts";
import { fillSlots } from "../fill-slots.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { endedByItself, mayRestart } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

/**
 * Runs the tasks of each job to completion, once per iteration. Completed tasks are kept; failed tasks are replaced by
 * the restart loop.
 */
export const jobs: Loop = (view, changed, context) => {
  const nodesChanged = changed.full || changed.nodes.size > 0;
  const services = nodesChanged
    ? view.services()
    : [...changedServices(view, changed)].flatMap((id) => view.service(id) ?? []);
  return { actions: services.filter(isJob).flatMap((service) => reconcile(view, service, context)) };
};

function reconcile(view: StoreView, service: Service, context: LoopContext): Action[] {
  const slots = slotsOf(view, service);
  const outdated = [...slots.values()].flat().filter((t) => isWanted(t) && !isOfCurrentRun(service, t));
  const mode = service.spec!.mode!;
  return [
    ...setDesiredState(
      outdated.map((t) => t.id),
      TaskState.TASK_STATE_SHUTDOWN,
      newCause(CauseKind.CAUSE_UPDATE),
    ),
    ...(mode.$case === "replicatedJob"
      ? reconcileReplicated(service, slots as Map<number, TaskRecord[]>, mode.value, context)
      : reconcileGlobal(view, service, slots as Map<string, TaskRecord[]>, context)),
  ];
}

function reconcileReplicated(
  service: Service,
  slots: Map<number, TaskRecord[]>,
  { totalCompletions, maxConcurrent }: { totalCompletions: number; maxConcurrent: number },
  context: LoopContext,
): Action[] {
  const surplus: string[] = [];
  let active = 0;
  for (const [slot, tasks] of slots) {
    const activeTasks = tasks.filter((t) => isActive(t) && isOfCurrentRun(service, t));
    if (slot >= totalCompletions)
      append(
        surplus,
        activeTasks.map((t) => t.id),
      );
    else if (activeTasks.length > 0) active++;
  }
  const free: number[] = [];
  for (let slot = 0; slot < totalCompletions && active + free.length < maxConcurrent; slot++) {
    const tasks = slots.get(slot) ?? [];
    if (!isBusyOrDone(service, tasks, context.now)) free.push(slot);
  }
  return [
    ...setDesiredState(surplus, TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_MODE)),
    ...fillSlots(
      service,
      free,
      (slot) => slots.get(slot)?.filter((t) => isOfCurrentRun(service, t)),
      context,
    ),
  ];
}

function reconcileGlobal(
  view: StoreView,
  service: Service,
  slots: Map<string, TaskRecord[]>,
  { now, newId }: LoopContext,
): Action[] {
  const create: NewTask[] = [];
  for (const node of view.nodes()) {
    if (!acceptsTasks(node) || !fitsSpec(service.spec!.task!, node)) continue;
    if (isBusyOrDone(service, slots.get(node.id) ?? [], now)) continue;
    create.push({ id: newId(), slot: 0, nodeId: node.id, desiredState: TaskState.TASK_STATE_RUNNING });
  }
  return createTasks(service.id, create, newCause(CauseKind.CAUSE_MODE));
}

/**
 * Whether the slot needs no new task in this iteration: one is running or has completed, or the restart policy does not
 * allow replacing the failed one.
 */
function isBusyOrDone(service: Service, slot: TaskRecord[], now: number): boolean {
  const tasks = slot.filter((t) => isOfCurrentRun(service, t));
  if (tasks.some((t) => isActive(t) || t.state === TaskState.TASK_STATE_COMPLETE)) return true;
  const last = tasks.at(-1);
  return last !== undefined && endedByItself(last) && !mayRestart(service, tasks, last, now);
}

/** Whether the task is active. That includes failed tasks that the restart loop has yet to replace. */
function isActive(task: TaskRecord): boolean {
  return isWanted(task) && task.state !== TaskState.TASK_STATE_COMPLETE;
}
