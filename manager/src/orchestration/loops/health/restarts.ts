// Decides when a spared task that stays unhealthy is restarted.
import { backoff, type Millis, minOf } from "@creel/shared";
import type { HealthRecord } from "@creel/shared/gen/cluster/v1/health.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import {
  acceptsTraffic,
  isFinished,
  isReady,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { mayRestart } from "../restart-policy.ts";
import { tasksInSlot } from "../slots.ts";

/** Longer than most restarts and failovers of a database. */
const PATIENCE_MS = 60_000;
const PAUSE_MS = { first: 60_000, longest: 16 * 60_000 };

/** Why an unhealthy task is never restarted, if that is so. */
export function restartObstacle(
  view: StoreView,
  service: Service,
  task: TaskRecord,
  now: Millis,
): "label" | "policy" | undefined {
  if (!policyOf(service.spec).restartsUnhealthy) return "label";
  const failed = Object.assign(task.clone(), { state: TaskState.TASK_STATE_FAILED, updatedAt: now });
  const slot = tasksInSlot(view, service, task).map((each) => (each.id === task.id ? failed : each));
  return mayRestart(service, slot, failed, now) ? undefined : "policy";
}

/** The task that is restarted next, and when. Undefined if none is, until something changes. */
export function nextRestart(
  view: StoreView,
  service: Service,
  record: HealthRecord,
  now: Millis,
): { taskId: string; at: Millis } | undefined {
  const oldest = record.tasks.find(({ id }) => {
    const task = view.record(id);
    return task && isReady(view.node(task.nodeId)) && !restartObstacle(view, service, task, now);
  });
  if (!oldest) return undefined;
  const at = Math.max(oldest.since + PATIENCE_MS, endOfPause(view, service, record));
  return Number.isFinite(at) ? { taskId: oldest.id, at } : undefined;
}

/** The pause begins when the last replacement has become healthy: the other tasks may then recover at their next check. */
function endOfPause(
  view: StoreView,
  service: Service,
  { restarting, restarts, restartedAt }: HealthRecord,
): Millis {
  if (restarts === 0) return 0;
  const tasks = view.recordsOfService(service.id);
  const replacements = tasks.filter(
    ({ madeBy, createdAt }) => madeBy?.kind === CauseKind.CAUSE_RESTART && createdAt >= restartedAt,
  );
  const isUnderWay =
    tasks.some((task) => isWanted(task) && (task.id === restarting || isFinished(task))) ||
    replacements.some((task) => isWanted(task) && task.runningSince === 0);
  // Unless a healthy task serves, another restart would only take one more backend away.
  if (isUnderWay)
    return tasks.some(acceptsTraffic) ? restartedAt + PAUSE_MS.longest : Number.POSITIVE_INFINITY;
  const healthyAt = replacements.map(({ runningSince }) => runningSince).filter((at) => at > 0);
  return (
    (healthyAt.length > 0 ? minOf(healthyAt) : restartedAt) +
    backoff(PAUSE_MS.first, PAUSE_MS.longest, restarts)
  );
}
