import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Backend } from "@creel/shared/gen/engine/v1/network.ts";
import { stackDomain } from "@creel/shared/stack";
import { byAge } from "../loops/slots.ts";
import { isDown, isFinished, isWanted, type StoreView, stackOf, type TaskRecord } from "../store/mod.ts";

/** The members' lasting names on a network: each name of the service with the slot's number. They do not depend on health. */
export function memberBackends(view: StoreView, service: Service, networkId: string): Backend[] {
  const aliases = service.spec.task.networks.find(({ target }) => target === networkId)?.aliases ?? [];
  const stack = stackOf(service);
  const hasStarted = (task: TaskRecord) =>
    task.state >= TaskState.TASK_STATE_STARTING && !isDown(view.node(task.nodeId));
  const tasks = view
    .recordsOfService(service.id)
    .filter((task) => !isFinished(task) && (isWanted(task) || hasStarted(task)))
    .sort(byAge);
  return [...Map.groupBy(tasks, ({ slot }) => slot)]
    .sort(([a], [b]) => a - b)
    .flatMap(([slot, ofSlot]) => {
      // a task keeps the name until it has ended, and the next one has it before it starts
      const task = ofSlot.findLast(hasStarted) ?? ofSlot.at(-1);
      const address = task?.attachments().find((each) => each.networkId === networkId)?.address;
      const numbered = aliases.map((alias) => `${alias}-${slot}`);
      const inStack = stack === undefined ? [] : numbered.map((name) => `${name}.${stackDomain(stack)}`);
      return address ? [{ address, names: [`${service.spec.name}-${slot}`, ...numbered, ...inStack] }] : [];
    });
}
