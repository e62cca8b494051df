import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasTwoVersions } from "../../state/feature-state/mod.ts";
import {
  isUpdating,
  isWanted,
  occupiesNode,
  type StoreView,
  slotOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import type { Wishes } from "./affinity.ts";
import type { Requirements } from "./requirements.ts";
import type { Usage } from "./usage.ts";

/** Finds the running tasks that stop when a task is prepared, and that it starts after. */
export type AwaitedTasks = (view: StoreView, task: TaskRecord) => TaskRecord[];

/**
 * Changes the usage to what will remain once some pending tasks of a service have replaced others, until `restore`. Otherwise an
 * update would avoid the nodes of the old tasks, and leave all replicas on the others.
 */
export class Replacements {
  readonly #usage: Usage;
  readonly #excluded: TaskRecord[] = [];
  /** The slots of the service's tasks on each node, including those that leave. Empty if nothing is replaced. */
  readonly #slots = new Map<string, Set<number>>();

  constructor(view: StoreView, usage: Usage, pending: TaskRecord[], wishes: Wishes | undefined) {
    this.#usage = usage;
    const service = view.service(pending[0]?.serviceId ?? "");
    if (!service) return;
    for (const id of new Set(
      [...(wishes?.own ?? []), ...(wishes?.ofOthers ?? [])].map((each) => each.serviceId),
    ))
      this.#exclude(supersededTasks(view, id));
    const slots = new Set(
      pending.flatMap(({ slot, madeBy }) => (madeBy?.kind === CauseKind.CAUSE_MODE ? [] : slot)),
    );
    if (slots.size === 0 && !isUpdating(service)) return;
    const placed = placedTasks(view, service.id);
    // the old tasks of a paused update stay
    const isOutdated = (task: TaskRecord) => isUpdating(service) && task.specVersion !== service.specVersion;
    // each version of a canary is spread by itself
    const isOtherVersion = hasTwoVersions(view, service)
      ? (task: TaskRecord) => isOutdated(task) !== pending.some(isOutdated)
      : isOutdated;
    this.#exclude(placed.filter((task) => slots.has(task.slot) || isOtherVersion(task)));
    for (const { nodeId, slot } of placed) this.#slots.getOrInsertComputed(nodeId, () => new Set()).add(slot);
  }

  /** Whether `inPlaceOf` makes a difference for tasks with these requirements. */
  affects({ amounts, devices, hostPorts, maxReplicas }: Requirements): boolean {
    return this.#slots.size > 0 && amounts.length + devices.length + hostPorts.length + maxReplicas > 0;
  }

  /** Calls `place` while the ports and resources of the `awaited` tasks are free, and the task's slot is no further replica. */
  inPlaceOf<T>(
    { slot }: TaskRecord,
    awaited: TaskRecord[],
    requirements: Requirements,
    place: (requirements: Requirements) => T,
  ): T {
    const otherSlotsOn = (nodeId: string): number => {
      const slots = this.#slots.get(nodeId);
      return slots ? slots.size - Number(slots.has(slot)) : 0;
    };
    for (const task of awaited) this.#usage.node(task.nodeId)?.hold(task, -1);
    const result = place({ ...requirements, otherSlotsOn });
    for (const task of awaited) this.#usage.node(task.nodeId)?.hold(task, 1);
    return result;
  }

  /** Records that a pending task has got its node. */
  add({ slot }: TaskRecord, nodeId: string): void {
    if (this.#slots.size > 0) this.#slots.getOrInsertComputed(nodeId, () => new Set()).add(slot);
  }

  restore(): void {
    for (const task of this.#excluded) this.#usage.countWanted(task, 1);
  }

  #exclude(tasks: TaskRecord[]): void {
    for (const task of tasks) {
      this.#usage.countWanted(task, -1);
      this.#excluded.push(task);
    }
  }
}

function placedTasks(view: StoreView, serviceId: string): TaskRecord[] {
  return view.recordsOfService(serviceId).filter((task) => isWanted(task) && occupiesNode(task));
}

/** The old tasks whose successors have a node. */
function supersededTasks(view: StoreView, serviceId: string): TaskRecord[] {
  const service = view.service(serviceId);
  if (!service || !isUpdating(service)) return [];
  const placed = placedTasks(view, serviceId);
  const isCurrent = ({ specVersion }: TaskRecord): boolean => specVersion === service.specVersion;
  const filled = new Set(placed.filter(isCurrent).map((task) => slotOf(service, task)));
  return placed.filter((task) => !isCurrent(task) && filled.has(slotOf(service, task)));
}
