import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Cause,
  CauseKind,
  type Service,
  ServiceSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { isTemplate } from "@creel/shared/policy";
import type { ServiceVersion } from "../../state/feature-state/mod.ts";
import { isWanted, type TaskRecord } from "../../state/store/mod.ts";
import { createTasks, newCause } from "./actions.ts";
import type { LoopContext } from "./loop.ts";

/**
 * The most tasks of one service that may be pending or starting. Its other slots are filled as these reach RUNNING, so a typo in
 * the number of replicas does not flood the store.
 */
const MAX_WAITING = 2_000;
/** Limits across all those tasks: the total size of their specs, and their total number of mounts, networks and ports. */
const MAX_TOTAL = { bytes: 8 << 20, items: 10_000 };
/** A mount with a templated source counts as this many items. */
const TEMPLATE_WEIGHT = 5;

const limits = new WeakMap<ServiceSpec, number>();

/** How many tasks of the service may be pending or starting. */
export function maxWaitingTasks({ spec }: Service): number {
  return limits.getOrInsertComputed(spec, () => {
    const mounts = spec.task?.container?.mounts ?? [];
    const templates = mounts.filter(({ source }) => isTemplate(source));
    const others = spec.task.networks.length + (spec.endpoint?.ports.length ?? 0);
    const items = mounts.length + (TEMPLATE_WEIGHT - 1) * templates.length + others;
    const bytes = ServiceSpec.encode(spec).finish().length;
    const limit = Math.min(MAX_WAITING, MAX_TOTAL.bytes / bytes, MAX_TOTAL.items / items);
    return Math.ceil(limit);
  });
}

/** How many more tasks may be created now, given the service's existing `tasks`. */
export function remainingTaskQuota(service: Service, tasks: TaskRecord[]): number {
  let remaining = maxWaitingTasks(service);
  for (const task of tasks) if (task.state < TaskState.TASK_STATE_RUNNING && isWanted(task)) remaining--;
  return Math.max(0, remaining);
}

/**
 * Creates a task for each slot. `previous` returns the earlier tasks of a slot; the new task has the cause that stopped
 * the last one.
 */
export function fillSlots(
  service: ServiceVersion,
  slots: number[],
  previous: (slot: number) => TaskRecord[] | undefined,
  { newId }: LoopContext,
): Action[] {
  const scaledUp = newCause(CauseKind.CAUSE_MODE);
  const tasks = new Map<Cause, NewTask[]>();
  for (const slot of slots) {
    const cause = previous(slot)?.at(-1)?.stoppedBy ?? scaledUp;
    const task = { id: newId(), slot, nodeId: "", desiredState: TaskState.TASK_STATE_RUNNING };
    tasks.getOrInsert(cause, []).push(task);
  }
  return [...tasks].flatMap(([cause, newTasks]) =>
    createTasks(service.id, newTasks, cause, service.oldVersion),
  );
}
