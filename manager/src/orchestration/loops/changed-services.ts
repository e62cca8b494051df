import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { replannedServices } from "../../state/feature-state/mod.ts";
import {
  type Change,
  type ChangeSet,
  isFinished,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** Ids of the services that changed, or that have a changed task. */
export function changedServices(view: StoreView, changed: ChangeSet): Set<string> {
  return serviceIds(view, changed, () => true);
}

/** The existing services among `changedServices`; all services if a node has changed, or with `concernsAll`. */
export function affectedServices(view: StoreView, changed: ChangeSet, concernsAll = false): Service[] {
  if (concernsAll || changed.nodes.size > 0) return view.services();
  return [...changedServices(view, changed)].flatMap((id) => view.service(id) ?? []);
}

/** Like `changedServices`, but omits services whose tasks only progressed towards running: their slots need no action. */
export function servicesToReconcile(view: StoreView, changed: ChangeSet): Set<string> {
  return serviceIds(view, changed, (change) => !isProgress(change));
}

/** The new and changed tasks. */
export function* changedTasks(view: StoreView, changed: ChangeSet): Generator<TaskRecord> {
  if (changed.full) yield* view.records();
  else for (const { after } of changed.tasks.values()) if (after) yield after;
}

function serviceIds(
  view: StoreView,
  changed: ChangeSet,
  matters: (change: Change<TaskRecord>) => boolean,
): Set<string> {
  if (changed.full) return new Set(view.services().map((s) => s.id));
  const ids = new Set(changed.services.keys());
  for (const id of replannedServices(changed)) ids.add(id);
  for (const change of changed.tasks.values()) {
    if (matters(change)) ids.add((change.after ?? change.before).serviceId);
  }
  return ids;
}

/** A replacement that starts running is more than progress: it also concerns the task it replaces. */
function isProgress({ before, after }: Change<TaskRecord>): boolean {
  if (!before || !after) return false;
  const startedRunning = after.state === TaskState.TASK_STATE_RUNNING && before.state !== after.state;
  return (
    before.group === after.group &&
    before.desiredState === after.desiredState &&
    isFinished(before) === isFinished(after) &&
    !(startedRunning && after.madeBy?.kind !== CauseKind.CAUSE_MODE)
  );
}
