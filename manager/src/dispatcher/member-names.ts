import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Backend } from "@creel/shared/gen/engine/v1/network.ts";
import { byAge } from "../orchestration/loops/slots.ts";
import { isDown, isFinished, isWanted, type StoreView, type TaskRecord } from "../state/store/mod.ts";
import { aliasNames } from "./aliases.ts";

/** The members' stable DNS names on a network: each service name with the slot number appended. They do not depend on health. */
export function memberBackends(view: StoreView, service: Service, networkId: string): Backend[] {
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
      const aliases = aliasNames(view, service, networkId, `-${slot}`);
      return address ? [{ address, names: [`${service.spec.name}-${slot}`, ...aliases] }] : [];
    });
}
