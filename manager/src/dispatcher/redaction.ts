import type { StatusReport } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { createRedactor, valuesInUse } from "@creel/shared/kinds/stack-env";
import { type StoreView, stackOf } from "../state/store/mod.ts";

type Updates = StatusReport["updates"];

/**
 * Redacts `creel env` values from task errors, which quote commands and the output of hooks and health checks. Every later
 * report of a task's failure derives from the error stored here.
 */
export function withRedactedErrors(view: StoreView, updates: Updates): Updates {
  const byStack = new Map<string, (text: string) => string>();
  return updates.map((update) => {
    if (!update.status?.err) return update;
    const stack = stackOf(view.service(view.task(update.taskId)?.serviceId ?? ""));
    if (stack === undefined) return update;
    const redact = byStack.getOrInsertComputed(stack, () => createRedactor(valuesInUse(view, stack)));
    return { ...update, status: { ...update.status, err: redact(update.status.err) } };
  });
}
