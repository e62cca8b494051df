import type { PlannedService, PlannedTask } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { byAge, type SlotKey } from "../../orchestration/loops/slots.ts";
import { strandedSleepers } from "../../orchestration/scheduler/mod.ts";
import { hasTwoVersions } from "../../state/feature-state/mod.ts";
import { isLive, type StoreView, type TaskRecord } from "../../state/store/mod.ts";

/** The services that differ between two states, with one entry per slot (or per node of a global service). */
export function differences(before: StoreView, after: StoreView): PlannedService[] {
  const ids = new Set([...before.services(), ...after.services()].map(({ id }) => id));
  const found: PlannedService[] = [];
  for (const id of ids) {
    const [previous, next] = [before.service(id), after.service(id)];
    const change = changeOf(previous, next);
    const tasks = taskDifferences(before, after, id);
    const stranded = strandedSleepers(after).get(id);
    if (stranded && (change !== "none" || !strandedSleepers(before).has(id))) {
      const reason = `it is asleep, and could not wake: ${stranded.reason}`;
      tasks.push({ action: "wait", slot: 1, taskId: "", nodeId: "", fromNodeId: "", reason });
    }
    if (change === "none" && tasks.every(({ action }) => action === "keep")) continue;
    found.push({ id, name: (next ?? previous)!.spec.name, change, tasks });
  }
  return found;
}

/** Tasks that get no address, or that no node can run. */
export function unplaced(view: StoreView): TaskRecord[] {
  return [TaskState.TASK_STATE_NEW, TaskState.TASK_STATE_PENDING]
    .flatMap((state) => view.recordsInState(state))
    .filter((task) => isLive(task) && task.err !== "");
}

function changeOf(previous: Service | undefined, next: Service | undefined): PlannedService["change"] {
  if (!previous) return "create";
  if (!next) return "remove";
  return previous.spec === next.spec ? "none" : "update";
}

function taskDifferences(before: StoreView, after: StoreView, serviceId: string): PlannedTask[] {
  // a canary's task runs beside the old one of its slot, so each has its own entry
  const isCanary = (task: TaskRecord): boolean =>
    isCanaryIn(before, task) || (!before.record(task.id) && isCanaryIn(after, task));
  const keyOf = (task: TaskRecord): SlotKey =>
    isCanary(task) ? `canary ${task.slot}` : task.slot || task.nodeId;
  const tasksBefore = bySlot(before.recordsOfService(serviceId), keyOf, isLive);
  const tasksAfter = bySlot(
    after.recordsOfService(serviceId),
    keyOf,
    (task) => isLive(task) || (isCompleted(task) && !before.record(task.id)),
  );
  const tasks: PlannedTask[] = [];
  for (const key of new Set([...tasksBefore.keys(), ...tasksAfter.keys()])) {
    const previous = tasksBefore.get(key);
    // A job's running tasks complete during the simulation; that is no change.
    const hasCompleted = previous && isCompleted(after.record(previous.id));
    const next = tasksAfter.get(key) ?? (hasCompleted ? previous : undefined);
    tasks.push(compare(previous, next));
  }
  return tasks.sort((a, b) => a.slot - b.slot);
}

function isCanaryIn(view: StoreView, { serviceId, specVersion }: TaskRecord): boolean {
  const service = view.service(serviceId);
  return service?.specVersion === specVersion && hasTwoVersions(view, service);
}

function isCompleted(task: TaskRecord | undefined): boolean {
  return task?.state === TaskState.TASK_STATE_COMPLETE;
}

/** The newest of these tasks in each slot, or on each node for a global service. */
function bySlot(
  tasks: TaskRecord[],
  keyOf: (task: TaskRecord) => SlotKey,
  counts: (task: TaskRecord) => boolean,
): Map<SlotKey, TaskRecord> {
  const oldestFirst = tasks.filter(counts).sort(byAge);
  return new Map(oldestFirst.map((task) => [keyOf(task), task]));
}

function compare(previous: TaskRecord | undefined, next: TaskRecord | undefined): PlannedTask {
  const [from, to] = [previous?.nodeId ?? "", next?.nodeId ?? ""];
  const waits = next !== undefined && next.state <= TaskState.TASK_STATE_PENDING && next.err !== "";
  return {
    action: waits ? "wait" : action(previous, next),
    slot: (next ?? previous)!.slot,
    taskId: previous?.id ?? "",
    nodeId: waits ? "" : to,
    fromNodeId: from,
    reason: waits ? next.err : "",
  };
}

function action(previous: TaskRecord | undefined, next: TaskRecord | undefined): PlannedTask["action"] {
  if (!next) return "stop";
  if (!previous || previous.nodeId === "") return "create";
  if (previous.id === next.id) return "keep";
  return previous.nodeId === next.nodeId ? "replace" : "move";
}
