import { compareIds } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isPerNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";

/** Identifies a slot of a service: the slot number, or the node id for a global service. */
export type SlotKey = number | string;

function slotKey(service: Service, task: TaskRecord): SlotKey {
  return isPerNode(service) ? task.nodeId : task.slot;
}

/** A service's tasks by slot, oldest first in each slot. */
export function slotsOf(view: StoreView, service: Service): Map<SlotKey, TaskRecord[]> {
  const slots = Map.groupBy(view.recordsOfService(service.id), (task) => slotKey(service, task));
  for (const slot of slots.values()) if (slot.length > 1) slot.sort(byAge);
  return slots;
}

const slotCache = new WeakMap<StoreView, Map<string, Map<SlotKey, TaskRecord[]>>>();

/** All tasks in the task's slot, oldest first. A service's tasks are sorted only once per view. */
export function tasksInSlot(view: StoreView, service: Service, task: TaskRecord): readonly TaskRecord[] {
  const byService = slotCache.getOrInsertComputed(view, () => new Map());
  const slots = byService.getOrInsertComputed(service.id, () => slotsOf(view, service));
  return slots.get(slotKey(service, task)) ?? [];
}

export function byAge(a: TaskRecord, b: TaskRecord): number {
  return a.createdAt - b.createdAt || compareIds(a.id, b.id);
}
