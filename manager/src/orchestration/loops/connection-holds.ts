// Holds requests and connections during the gap between two tasks of a planned replacement.
import { type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isLive, isWanted, type StoreView } from "../../state/store/mod.ts";
import { exitedOnItsOwn } from "./restart-policy.ts";

const START_SECONDS = 10;
const MIN_HOLD_SECONDS = 30;
const MAX_HOLD_SECONDS = 300;
const PLANNED_CAUSES: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_UPDATE,
  CauseKind.CAUSE_ROLLBACK,
  CauseKind.CAUSE_NODE_DRAINED,
  CauseKind.CAUSE_NODE_UNFIT,
  CauseKind.CAUSE_REBALANCE,
]);

/** Time for a task's requests to end, for its process to exit, and for the next one to start. */
export function holdSeconds({ spec }: Service): number {
  const grace = (spec?.task?.container?.stopGracePeriod ?? 0) / 1000;
  return Math.min(Math.max(Math.round(2 * grace) + START_SECONDS, MIN_HOLD_SECONDS), MAX_HOLD_SECONDS);
}

/**
 * The deadline for holding the clients of a service that has no ready task. Undefined unless the last running task was stopped
 * on purpose and its replacement is starting.
 */
export function heldUntil(view: StoreView, service: Service): Millis | undefined {
  const tasks = view.recordsOfService(service.id);
  const next = tasks.filter(
    (task) => isLive(task) && task.runningSince === 0 && PLANNED_CAUSES.has(task.madeBy?.kind),
  );
  if (next.length === 0) return undefined;
  const hold = holdSeconds(service) * 1000;
  // with a task history limit of 0, a stopped task is forgotten at once
  if (tasks.every(isWanted)) return maxOf(next.map((task) => task.createdAt)) + hold;
  const served = tasks.filter((task) => task.runningSince > 0);
  const at = maxOf(
    served.map((task) => task.stoppedBy?.at ?? 0),
    0,
  );
  const isPlanned = served.some(
    (task) => task.stoppedBy?.at === at && PLANNED_CAUSES.has(task.stoppedBy.kind) && !exitedOnItsOwn(task),
  );
  return isPlanned ? at + hold : undefined;
}
