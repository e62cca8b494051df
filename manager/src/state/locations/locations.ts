import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isTemplate, policyOf } from "@creel/shared/policy";
import {
  hasLeft,
  isLive,
  isReady,
  isReplicated,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../store/mod.ts";
import {
  createdOn,
  hasUnreportedVolumes,
  isNeeded,
  isSameDisk,
  LOST,
  newCopy,
  onNode,
  UNKNOWN,
} from "./copies.ts";
import { dataVolumes, userName } from "./names.ts";

/** Limit on the users of removed services that a copy retains, in case those services are recreated. */
const MAX_FORMER_USERS = 100;

const cache = new WeakMap<StoreView, Locations>();

/**
 * The locations of volume data: the stored records, updated from the view's tasks and node reports. The `volumes` loop stores
 * the result; the scheduler uses it without waiting for that.
 *
 * A record outlives the data that it describes. While a service needs a copy that a container has used, the record stays even if
 * the node is removed, loses the volume or reports another of the same name. That is how a task knows to wait for a restore instead
 * of starting on an empty volume. The record follows such a report only once no service needs the copy.
 */
export class Locations {
  readonly #view: StoreView;
  readonly #tasks = new Map<string, TaskRecord[]>();
  readonly #services = new Map<string, Service[]>();
  readonly #copies = new Map<string, VolumeCopy[]>();

  static of(view: StoreView): Locations {
    return cache.getOrInsertComputed(view, () => new Locations(view));
  }

  private constructor(view: StoreView) {
    this.#view = view;
    for (const service of view.services()) {
      const mounts = policyOf(service.spec).data.volumes;
      if (mounts.length === 0) continue;
      for (const { source } of mounts) if (!isTemplate(source)) add(this.#services, source, service);
      for (const task of view.recordsOfService(service.id)) {
        if (!view.node(task.nodeId) || !(occupiesNode(task) || hasContainer(task))) continue;
        for (const name of dataVolumes(view, task)) add(this.#tasks, name, task);
      }
    }
  }

  /** The volumes that have a record or a task. */
  names(): Set<string> {
    return new Set([...this.#view.volumes().map(({ id }) => id), ...this.#tasks.keys()]);
  }

  /** The services that mount the volume by its literal name, not through a template. */
  servicesOf(name: string): Service[] {
    return this.#services.get(name) ?? [];
  }

  /** The tasks that have, or had, the volume on their nodes. */
  tasksOf(name: string): TaskRecord[] {
    return this.#tasks.get(name) ?? [];
  }

  copiesOf(name: string): VolumeCopy[] {
    return this.#copies.getOrInsertComputed(name, () => this.#derive(name));
  }

  #derive(name: string): VolumeCopy[] {
    const view = this.#view;
    const record = view.volume(name);
    const copies = new Map<string, VolumeCopy>();
    for (const stored of record?.copies ?? []) {
      const copy = this.#refresh(name, this.#followDisk(name, stored));
      if (!copy) continue;
      copies.set(copy.nodeId, { ...copy, users: { ...copies.get(copy.nodeId)?.users, ...copy.users } });
    }
    const tasks = this.tasksOf(name);
    // Without a record, because an older release has placed the tasks, the last task of each slot shows where its data is.
    const last = new Set(record ? [] : lastOfEachSlot(tasks));
    for (const task of tasks) {
      const isClaimed = copies.get(task.nodeId)?.settled === false;
      if (isLive(task) || last.has(task) || isClaimed) this.#addTask(name, copies, task);
    }
    // A task that ended without a container left no data. That is certain only if its node is ready.
    const isAbandoned = ({ settled, nodeId }: VolumeCopy) =>
      !settled && isReady(view.node(nodeId)) && !tasks.some((t) => t.nodeId === nodeId && occupiesNode(t));
    // An ended task must not bring back the record of a volume that the user has removed.
    const isRemoved = (copy: VolumeCopy) => !record && !this.#refresh(name, copy);
    return [...copies.values()]
      .filter((copy) => !isAbandoned(copy) && !isRemoved(copy))
      .map((copy) => this.#trimUsers(copy));
  }

  /** Reassigns the copy if its machine left and rejoined, which gives it a new node id but the same volumes. */
  #followDisk(name: string, copy: VolumeCopy): VolumeCopy {
    const before = this.#view.node(copy.nodeId);
    if ((before && !hasLeft(before)) || copy.engineId === "") return copy;
    const isSuccessor = (node: Node) =>
      isReady(node) &&
      node.description?.engineId === copy.engineId &&
      // machines that were cloned from one disk image have the same engine id
      (createdOn(node, name) === copy.createdAt || node.description.hostname === copy.hostname);
    const successor = this.#view.nodes().find(isSuccessor);
    return successor ? onNode(copy, successor) : copy;
  }

  /** Updates a copy from its node's report; undefined if the user removed the volume after removing its services. */
  #refresh(name: string, copy: VolumeCopy): VolumeCopy | undefined {
    const node = this.#view.node(copy.nodeId);
    if (!node) return copy;
    const found = createdOn(node, name);
    const mayChange = !copy.settled || (isSameDisk(copy, node) && !isNeeded(this.#view, name, copy));
    if (found !== undefined)
      return mayChange || copy.createdAt === UNKNOWN || copy.createdAt === found
        ? identify(copy, node, found)
        : copy;
    if (!mayChange || copy.createdAt === UNKNOWN || hasUnreportedVolumes(node)) return copy;
    return copy.settled ? undefined : { ...copy, createdAt: UNKNOWN };
  }

  #addTask(name: string, copies: Map<string, VolumeCopy>, task: TaskRecord): void {
    const node = this.#view.node(task.nodeId)!;
    const found = createdOn(node, name);
    let copy = copies.get(node.id) ?? identify(newCopy(node), node, found ?? UNKNOWN);
    if (hasContainer(task)) {
      const isLost = found === undefined && !hasUnreportedVolumes(node) && !!node.description?.engineId;
      if (copy.createdAt <= UNKNOWN) copy = identify(copy, node, found ?? (isLost ? LOST : copy.createdAt));
      const service = this.#view.service(task.serviceId)!;
      const user = userName(service, task);
      // a replica has its data on one node
      if (isReplicated(service))
        for (const other of copies.values()) if (other.nodeId !== node.id) delete other.users[user];
      copy.settled = true;
      copy.users[user] = service.id;
    }
    copies.set(node.id, copy);
  }

  #trimUsers(copy: VolumeCopy): VolumeCopy {
    const users = Object.entries(copy.users);
    const current = users.filter(([, id]) => id === "" || this.#view.service(id));
    return users.length - current.length > MAX_FORMER_USERS
      ? { ...copy, users: Object.fromEntries(current) }
      : copy;
  }
}

/** Sets the copy's node, creation time and engine id. Keeps the last two if the node's release does not report them. */
function identify(copy: VolumeCopy, node: Node, createdAt: number): VolumeCopy {
  return {
    ...onNode(copy, node),
    createdAt: createdAt || copy.createdAt,
    engineId: node.description?.engineId || copy.engineId,
  };
}

/** Whether the task's container was created, and with it its volumes. */
function hasContainer(task: TaskRecord): boolean {
  return task.containerId !== "";
}

function lastOfEachSlot(tasks: TaskRecord[]): Iterable<TaskRecord> {
  const last = new Map<string, TaskRecord>();
  for (const task of tasks) {
    const slot = `${task.serviceId} ${task.slot || task.nodeId}`;
    if (task.createdAt >= (last.get(slot)?.createdAt ?? 0)) last.set(slot, task);
  }
  return last.values();
}

function add<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const list = lists.getOrInsert(key, []);
  if (list.at(-1) !== item) list.push(item);
}
