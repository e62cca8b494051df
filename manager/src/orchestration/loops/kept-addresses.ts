// A replica keeps its addresses from one task to the next, because clients such as nginx resolve its name only once.
//
// | the task that last ran in the slot             | its successor                                    |
// |------------------------------------------------|--------------------------------------------------|
// | has ended                                      | gets its addresses, unless another has taken them |
// | was removed by scaling down                    | the same, until the leader changes               |
// | must end before the successor starts           | shares them while it waits                       |
// | runs beside the successor, or its node is lost | gets new ones                                    |
//
// Two containers never use one address: a waiting task that would start beside the one it shares with is replaced instead.

import { dropOldest, type Millis } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  type ChangeSet,
  isDown,
  isFinished,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { lastRuns } from "./identity/containers.ts";
import { stopDeadline } from "./restart-policy.ts";
import { tasksInSlot } from "./slots.ts";
import { updateSettings } from "./update-settings.ts";

const MAX_REMOVED = 10_000;
const slotKey = ({ serviceId, slot }: TaskRecord): string => `${serviceId} ${slot}`;

/** The last task of each slot that the store no longer has. */
export class RemovedTasks {
  readonly #tasks = new Map<string, TaskRecord>();

  sync({ tasks }: ChangeSet): void {
    for (const { before, after } of tasks.values()) {
      if (!before || after || before.slot === 0 || before.containerId === "") continue;
      if (before.createdAt >= (this.of(before)?.createdAt ?? 0)) this.#tasks.set(slotKey(before), before);
    }
    dropOldest(this.#tasks, MAX_REMOVED);
  }

  of(task: TaskRecord): TaskRecord | undefined {
    return this.#tasks.get(slotKey(task));
  }
}

/** An address of a slot, and how many of the slot's tasks have it. */
export interface KeptAddress {
  address: string;
  holders: number;
}

/** The address that a new task takes over on a network, if nothing outside its slot has it. */
export function keptAddress(
  view: StoreView,
  service: Service,
  task: TaskRecord,
  networkId: string,
  now: Millis,
  removed: RemovedTasks,
): KeptAddress | undefined {
  const slot = tasksInSlot(view, service, task);
  const last = (slot.length > 1 ? lastRuns([...slot]).at(-1) : undefined) ?? removed.of(task);
  const address = last && addressOn(last, networkId);
  if (!last || !address || isLost(view, last)) return undefined;
  const holders = slot.filter((other) => !isFinished(other) && addressOn(other, networkId) === address);
  const endsFirst = (other: TaskRecord): boolean => {
    if (task.desiredState !== TaskState.TASK_STATE_READY || !occupiesNode(other) || isLost(view, other))
      return false;
    if (other.desiredState > TaskState.TASK_STATE_RUNNING) return now < stopDeadline(other);
    const { startFirst } = updateSettings(service, updatePlanOf(view, service));
    return !startFirst || other.specVersion === task.specVersion;
  };
  return holders.every(endsFirst) ? { address, holders: holders.length } : undefined;
}

/** Whether one of the other tasks may still use an address of this one. */
export function sharesAddress(task: TaskRecord, others: TaskRecord[]): boolean {
  const unfinished = isFinished(task) ? [] : others.filter((other) => !isFinished(other));
  return unfinished.some((other) =>
    task.attachments().some(({ networkId, address }) => addressOn(other, networkId) === address),
  );
}

/** Whether the task has been told to start. Until then, packets to its addresses are for its predecessor. */
export function usesAddresses({ desiredState, state }: TaskRecord): boolean {
  return desiredState === TaskState.TASK_STATE_RUNNING || state >= TaskState.TASK_STATE_STARTING;
}

function addressOn(task: TaskRecord, networkId: string): string | undefined {
  const address = task.attachments().find((each) => each.networkId === networkId)?.address;
  return address === "0.0.0.0" ? undefined : address;
}

/** Its container may still run, whatever its state says. */
function isLost(view: StoreView, { nodeId, state }: TaskRecord): boolean {
  const node = view.node(nodeId);
  return !node || isDown(node) || state === TaskState.TASK_STATE_ORPHANED;
}
