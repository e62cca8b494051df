import { append } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  acceptsTasks,
  isGlobal,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import { createTasks, newCause, stopTasks } from "../actions.ts";
import { affectedServices } from "../changed-services.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { hasExitedForGood } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

/** Keeps one task of each global service on every node that accepts tasks and meets its constraints. */
export const global: Loop = (view, changed, context) => {
  const services = affectedServices(view, changed);
  return { actions: services.filter(isGlobal).flatMap((service) => reconcile(view, service, context)) };
};

function reconcile(view: StoreView, service: Service, { now, newId }: LoopContext): Action[] {
  if (service.stopped)
    return stopTasks(view.recordsOfService(service.id).filter(isWanted), newCause(CauseKind.CAUSE_STOPPED));
  const slots = slotsOf(view, service);
  const create: NewTask[] = [];
  const stop: TaskRecord[] = [];
  for (const node of view.nodes()) {
    const tasks = slots.get(node.id) ?? [];
    const wanted = tasks.filter(isWanted);
    if (!fitsSpec(service.spec.task, node)) append(stop, wanted);
    else if (wanted.length === 0 && acceptsTasks(node) && !hasExitedForGood(service, tasks, now))
      create.push({ id: newId(), slot: 0, nodeId: node.id, desiredState: TaskState.TASK_STATE_RUNNING });
  }
  return [
    ...stopTasks(stop, newCause(CauseKind.CAUSE_NODE_UNFIT)),
    ...createTasks(service.id, create, newCause(CauseKind.CAUSE_MODE)),
  ];
}
