import type { StatusReport } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { createRedactor, valuesInUse } from "@creel/shared/kinds/stack-env";
import { type StoreView, stackOf } from "../state/store/mod.ts";

type Updates = StatusReport["updates"];

/** An error can quote a whole command, and the errors of a thousand tasks must fit one Raft entry. */
const MAX_ERROR_LENGTH = 2_000;

/**
 * Redacts `creel env` values from task errors, which quote commands and the output of hooks and health checks. Every later
 * report of a task's failure derives from the error stored here. Long errors are shortened afterwards, so that no value is cut.
 */
export function withRedactedErrors(view: StoreView, updates: Updates): Updates {
  const byStack = new Map<string, (text: string) => string>();
  return updates.map((update) => {
    if (!update.status?.err) return update;
    const stack = stackOf(view.service(view.task(update.taskId)?.serviceId ?? ""));
    const redact =
      stack === undefined
        ? undefined
        : byStack.getOrInsertComputed(stack, () => createRedactor(valuesInUse(view, stack)));
    const { err } = update.status;
    return { ...update, status: { ...update.status, err: shortened(redact?.(err) ?? err) } };
  });
}

/** Keeps the start, which says what has failed, and the end, which says why. */
function shortened(text: string): string {
  const half = MAX_ERROR_LENGTH / 2;
  return text.length <= MAX_ERROR_LENGTH
    ? text
    : `${text.slice(0, half)} … ${text.slice(-half)}`.toWellFormed();
}
