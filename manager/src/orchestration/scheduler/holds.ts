import { changingStackOf } from "../../state/feature-state/planned-services.ts";
import { type ChangeSet, isFinished, type StoreView } from "../../state/store/mod.ts";
import { coversSuccessor, gapsOf, type HeldRoom, isSameRoom, roomHeldIn } from "./held-room.ts";
import type { NodeInfo } from "./node-info.ts";
import { type Requirements, reservesAnything } from "./requirements.ts";
import { rollbackRoomsOf } from "./rollback-room.ts";

/** The part of the usage that holds change. */
interface Nodes {
  node(id: string): NodeInfo | undefined;
  take(room: HeldRoom, sign: 1 | -1): void;
  /** The node that this round has given the task. */
  reservedNode(taskId: string): NodeInfo | undefined;
}

/** Keeps the room that slots hold between two tasks, or for a rollback, taken on their nodes. */
export class Holds {
  readonly #nodes: Nodes;
  /** For each service that has a gap, or room for a rollback. */
  readonly #byService = new Map<string, Set<HeldRoom>>();
  readonly #bySuccessor = new Map<string, HeldRoom>();
  /** By service. */
  readonly #forRollback = new Map<string, HeldRoom[]>();
  /** The services of which a slot has given up its room since the last `sync`. */
  readonly #used = new Set<string>();

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  /** For nodes on which nothing is held yet. */
  rebuild(view: StoreView): void {
    for (const each of [this.#byService, this.#bySuccessor, this.#forRollback, this.#used]) each.clear();
    for (const { id } of view.services()) this.#derive(view, id);
  }

  /** Returns whether a slot has given up room. */
  sync(view: StoreView, changed: ChangeSet): boolean {
    const concernsAll =
      changed.nodes.size + changed.services.size + changed.volumes.size + changed.objects.size > 0;
    const ids = new Set([...this.#used, ...(concernsAll ? this.#byService.keys() : [])]);
    for (const { before, after } of changed.tasks.values()) {
      const task = after ?? before;
      const mayOpenGap = (!before || isFinished(task)) && reservesAnything(task.group);
      if (mayOpenGap || (this.#byService.size > 0 && this.#byService.has(task.serviceId)))
        ids.add(task.serviceId);
    }
    let hasLeftRoom = this.#used.size > 0;
    this.#used.clear();
    for (const id of ids) if (this.#derive(view, id)) hasLeftRoom = true;
    return hasLeftRoom;
  }

  /** Whether the task's slot holds room for it. */
  has(taskId: string): boolean {
    return this.#bySuccessor.has(taskId);
  }

  /** Calls `place` while the room for rollbacks is free of those services that would roll back together with this one. */
  inRollbackRoom<T>(view: StoreView, serviceId: string, place: () => T): T {
    if (this.#forRollback.size === 0) return place();
    const groupOf = (id: string): string => {
      const service = view.service(id);
      const stack = service && changingStackOf(view, service);
      return stack ? `stack ${stack}` : id;
    };
    const own = groupOf(serviceId);
    const rooms = [...this.#forRollback].flatMap(([id, held]) => (groupOf(id) === own ? held : []));
    for (const room of rooms) this.#nodes.take(room, -1);
    const result = place();
    for (const room of rooms) this.#nodes.take(room, 1);
    return result;
  }

  /** Calls `place` while the room of the task's slot is free. The slot gives it up if the task gets a node. */
  inOwnRoom<T>(taskId: string, requirements: Requirements, place: () => T): T {
    const nodes = this.#nodes;
    const own = this.#bySuccessor.get(taskId);
    const info = own && nodes.node(own.last.nodeId);
    if (!own || !info) return place();
    nodes.take(own, -1);
    // Slots may hold more than their node has, as when it has returned with less memory. They must not block each other then.
    const isShort = !info.hasResources(requirements.amounts) || !info.hasFreePorts(requirements);
    const others = (isShort && coversSuccessor(own) ? [...this.#byService.values()] : [])
      .flatMap((rooms) => [...rooms])
      .filter((room) => room !== own && room.last.nodeId === info.node.id);
    for (const room of others) nodes.take(room, -1);
    const result = place();
    for (const room of others) nodes.take(room, 1);
    if (nodes.reservedNode(taskId)) {
      this.#byService.get(requirements.serviceId)?.delete(own);
      this.#bySuccessor.delete(taskId);
      this.#used.add(requirements.serviceId);
    } else nodes.take(own, 1);
    return result;
  }

  /** Replaces what the service's slots hold. Returns whether one has given up room. */
  #derive(view: StoreView, serviceId: string): boolean {
    const service = view.service(serviceId);
    const gaps = service ? gapsOf(view, service) : [];
    const rooms = gaps.flatMap((gap) => (service && roomHeldIn(view, service, gap)) ?? []);
    const byLastTask = new Map(rooms.map((room) => [room.last.id, room]));
    let hasLeftRoom = false;
    for (const room of this.#byService.get(serviceId) ?? []) {
      this.#nodes.take(room, -1);
      if (room.successor) this.#bySuccessor.delete(room.successor.id);
      hasLeftRoom ||= !isSameRoom(room, byLastTask.get(room.last.id));
    }
    for (const room of rooms) {
      this.#nodes.take(room, 1);
      if (room.successor) this.#bySuccessor.set(room.successor.id, room);
    }
    const [earlier = [], forRollback] = [
      this.#forRollback.get(serviceId),
      service ? rollbackRoomsOf(view, service, rooms) : [],
    ];
    for (const room of earlier) this.#nodes.take(room, -1);
    for (const room of forRollback) this.#nodes.take(room, 1);
    hasLeftRoom ||= earlier.some(
      (room, i) => !isSameRoom(room, forRollback[i]) || room.last.id !== forRollback[i]?.last.id,
    );
    if (forRollback.length > 0) this.#forRollback.set(serviceId, forRollback);
    else this.#forRollback.delete(serviceId);
    if (gaps.length + forRollback.length > 0) this.#byService.set(serviceId, new Set(rooms));
    else this.#byService.delete(serviceId);
    return hasLeftRoom;
  }
}
