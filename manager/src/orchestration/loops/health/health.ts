import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import { HealthRecord } from "@creel/shared/gen/cluster/v1/health.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { isSpared, isUnhealthy, servicesToReassess } from "../../../state/feature-state/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { changedTasks } from "../changed-services.ts";
import { type Loop, type LoopResult, mergeResults } from "../loop.ts";
import { nextRestart } from "./restarts.ts";

/** After this long without an unhealthy task, the pause between restarts begins anew. */
const RECOVERY_MS = 10 * 60_000;

/** Records since when spared tasks are unhealthy, and has them restarted one at a time. */
export const health: Loop = (view, changed, { now }) => {
  const ids = new Set(
    [...view.list(HEALTH_RECORDS), ...servicesToReassess(view, changed)].map(({ id }) => id),
  );
  for (const task of changedTasks(view, changed)) if (isUnhealthy(task)) ids.add(task.serviceId);
  return mergeResults([...ids].map((id) => reconcile(view, id, now)));
};

function reconcile(view: StoreView, id: string, now: Millis): LoopResult {
  const service = view.service(id);
  const stored = view.of(HEALTH_RECORDS).get(id);
  const remove = { actions: stored ? [write([HEALTH_RECORDS.remove(id)])] : [] };
  if (!service) return remove;
  let record = withCurrentTasks(view, service, stored ?? HealthRecord.fromPartial({ id }), now);
  const forgetAt = record.tasks.length > 0 ? undefined : record.changedAt + RECOVERY_MS;
  if (forgetAt !== undefined && (record.restarts === 0 || now >= forgetAt)) return remove;
  const next = nextRestart(view, service, record, now);
  if (next && next.at <= now && next.taskId !== record.restarting)
    record = { ...record, restarting: next.taskId, restarts: record.restarts + 1, restartedAt: now };
  if (!isDeepStrictEqual(record, stored)) return { actions: [write([HEALTH_RECORDS.put(record)])] };
  return { actions: [], wakeAt: next && next.at > now ? next.at : forgetAt };
}

function withCurrentTasks(
  view: StoreView,
  service: Service,
  record: HealthRecord,
  now: Millis,
): HealthRecord {
  const unhealthy = new Set(
    view
      .recordsOfService(service.id)
      .filter((task) => isUnhealthy(task) && (task.id === record.restarting || isSpared(view, task)))
      .map(({ id }) => id),
  );
  const kept = record.tasks.filter(({ id }) => unhealthy.has(id));
  const added = [...unhealthy.difference(new Set(kept.map(({ id }) => id)))].map((id) => ({
    id,
    since: now,
  }));
  if (added.length === 0 && kept.length === record.tasks.length) return record;
  const restarting = unhealthy.has(record.restarting) ? record.restarting : "";
  return { ...record, tasks: [...kept, ...added], changedAt: now, restarting };
}
