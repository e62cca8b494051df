import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isPerNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";

/** Identifies a slot of a service: the slot number, or the node id for a global service. */
export type SlotKey = number | string;

function slotKey(service: Service, task: TaskRecord): SlotKey {
  return isPerNode(service) ? task.nodeId : task.slot;
}

/** A service's tasks by slot, oldest first in each slot. */
export function slotsOf(view: StoreView, service: Service): Map<SlotKey, TaskRecord[]> {
  const slots = new Map<SlotKey, TaskRecord[]>();
  for (const task of view.recordsOfService(service.id)) {
    const key = slotKey(service, task);
    const slot = slots.get(key);
    if (slot) slot.push(task);
    else slots.set(key, [task]);
  }
  for (const slot of slots.values()) if (slot.length > 1) slot.sort(byAge);
  return slots;
}

/** Looks up slots of one view; each service's tasks are sorted only once. */
export class SlotFinder {
  private readonly view: StoreView;
  private readonly known = new Map<string, Map<SlotKey, TaskRecord[]>>();

  constructor(view: StoreView) {
    this.view = view;
  }

  /** All tasks in the task's slot, oldest first. */
  slotOf(service: Service, task: TaskRecord): TaskRecord[] {
    const slots = this.known.getOrInsertComputed(service.id, () => slotsOf(this.view, service));
    return slots.get(slotKey(service, task)) ?? [];
  }
}

export function byAge(a: TaskRecord, b: TaskRecord): number {
  return a.createdAt - b.createdAt || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0);
}
