import type { StatusReport } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { hiding, valuesInUse } from "@creel/shared/kinds/stack-env";
import { type StoreView, stackOf } from "../state/store/mod.ts";

type Updates = StatusReport["updates"];

/**
 * Takes the values of `creel env` out of the errors of tasks, which quote commands and the output of hooks and health checks. All
 * that tells of a task's failure later is made from what is stored here.
 */
export function withHiddenValues(view: StoreView, updates: Updates): Updates {
  const byStack = new Map<string, (text: string) => string>();
  return updates.map((update) => {
    if (!update.status?.err) return update;
    const stack = stackOf(view.service(view.task(update.taskId)?.serviceId ?? ""));
    if (stack === undefined) return update;
    const hide = byStack.getOrInsertComputed(stack, () => hiding(valuesInUse(view, stack)));
    return { ...update, status: { ...update.status, err: hide(update.status.err) } };
  });
}
