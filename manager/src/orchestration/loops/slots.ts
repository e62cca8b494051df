import { compareIds } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasTwoVersions } from "../../state/feature-state/mod.ts";
import { type StoreView, slotOf, type TaskRecord } from "../../state/store/mod.ts";

/** Identifies a slot of a service: the slot number, or the node id for a global service. */
export type SlotKey = number | string;

/** A service's tasks by slot, oldest first in each slot. */
export function slotsOf(view: StoreView, service: Service): Map<SlotKey, TaskRecord[]> {
  const slots = Map.groupBy(view.recordsOfService(service.id), (task) => slotOf(service, task));
  for (const slot of slots.values()) if (slot.length > 1) slot.sort(byAge);
  return slots;
}

const slotCache = new WeakMap<StoreView, Map<string, Map<SlotKey, TaskRecord[]>>>();

/** The tasks that compete for the task's slot, oldest first. A canary's tasks and the old ones do not replace each other. */
export function tasksInSlot(view: StoreView, service: Service, task: TaskRecord): readonly TaskRecord[] {
  const slot = wholeSlot(view, service, task);
  const stored = view.service(service.id);
  if (!stored || !hasTwoVersions(view, stored)) return slot;
  const isNew = ({ specVersion }: TaskRecord): boolean => specVersion === stored.specVersion;
  return slot.filter((other) => isNew(other) === isNew(task));
}

/** All tasks in the task's slot, oldest first. A service's tasks are sorted only once per view. */
export function wholeSlot(view: StoreView, service: Service, task: TaskRecord): readonly TaskRecord[] {
  const byService = slotCache.getOrInsertComputed(view, () => new Map());
  const slots = byService.getOrInsertComputed(service.id, () => slotsOf(view, service));
  return slots.get(slotOf(service, task)) ?? [];
}

export function byAge(a: TaskRecord, b: TaskRecord): number {
  return a.createdAt - b.createdAt || compareIds(a.id, b.id);
}
