import { append } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { acceptsTasks, isGlobal, isWanted, type StoreView } from "../../../state/store/mod.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import { createTasks, newCause, setDesiredState } from "../actions.ts";
import { changedServices } from "../changed-services.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { exitedOnItsOwn, mayRestart } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

/** Keeps one task of each global service on every node that accepts tasks and meets its constraints. */
export const global: Loop = (view, changed, context) => {
  const nodesChanged = changed.full || changed.nodes.size > 0;
  const services = nodesChanged
    ? view.services()
    : [...changedServices(view, changed)].flatMap((id) => view.service(id) ?? []);
  const actions: Action[] = [];
  for (const service of services) {
    if (isGlobal(service)) append(actions, reconcile(view, service, context));
  }
  return { actions };
};

function reconcile(view: StoreView, service: Service, { now, newId }: LoopContext): Action[] {
  const slots = slotsOf(view, service);
  const create: NewTask[] = [];
  const stop: string[] = [];
  for (const node of view.nodes()) {
    const tasks = slots.get(node.id) ?? [];
    const wanted = tasks.filter(isWanted);
    const fits = fitsSpec(service.spec.task, node);
    if (!fits) {
      for (const task of wanted) stop.push(task.id);
      continue;
    }
    if (wanted.length > 0 || !acceptsTasks(node)) continue;
    const last = tasks.at(-1);
    const done =
      last !== undefined &&
      last.desiredState === TaskState.TASK_STATE_SHUTDOWN &&
      last.specVersion === service.specVersion &&
      exitedOnItsOwn(last) &&
      !mayRestart(service, tasks, last, now);
    if (done) continue;
    create.push({ id: newId(), slot: 0, nodeId: node.id, desiredState: TaskState.TASK_STATE_RUNNING });
  }
  return [
    ...setDesiredState(stop, TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_NODE_UNFIT)),
    ...createTasks(service.id, create, newCause(CauseKind.CAUSE_MODE)),
  ];
}
