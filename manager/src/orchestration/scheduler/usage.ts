import type { TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { GenericResource } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Change,
  type ChangeSet,
  hasFailed,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import type { HeldRoom } from "./held-room.ts";
import { Holds } from "./holds.ts";
import { NodeInfo } from "./node-info.ts";
import { Pool, poolKey } from "./pool.ts";
import type { Requirements } from "./requirements.ts";

/** Pools are cached up to this total number of nodes. */
const MAX_POOLED = 2 ** 20;

interface PendingReservation {
  info: NodeInfo;
  requirements: Requirements;
  assigned: GenericResource[];
}

/** The resources in use on all nodes, updated with each change of the store. */
export class Usage {
  readonly holds: Holds = new Holds(this);
  /** The nodes that cannot enforce some kind of limit. */
  readonly lackingLimits: Set<NodeInfo> = new Set();
  private infos = new Map<string, NodeInfo>();
  private readonly nodesByService = new Map<string, Set<NodeInfo>>();
  /** Reservations that the store does not contain yet, by task id. */
  private pending = new Map<string, PendingReservation>();
  private readonly pools = new Map<string, { pool: Pool; seen: number }>();
  /** Changed nodes in order; each pool stores up to which position it is updated. */
  private changedNodes: NodeInfo[] = [];

  /**
   * Applies the changes since the last call. Reservations are dropped unless the changes contain them. Returns whether a slot has
   * given up room that it held.
   */
  sync(view: StoreView, changed: ChangeSet): boolean {
    const changedTasks: Change<TaskRecord>[] = [];
    for (const [id, change] of changed.tasks) {
      if (affectsUsage(change) && !this.isApplied(id, change)) changedTasks.push(change);
    }
    for (const id of [...this.pending.keys()]) this.release(id);
    for (const { before, after } of changedTasks) {
      // Failures still count after the task was removed.
      if (before && (after || !hasFailed(before))) this.count(before, -1);
    }
    for (const [id, { after }] of changed.nodes) this.putNode(id, after);
    for (const { after } of changedTasks) if (after) this.count(after, 1);
    for (const [id, { after }] of changed.services) if (!after) this.nodesByService.delete(id);
    return this.holds.sync(view, changed);
  }

  rebuild(view: StoreView): void {
    this.pending.clear();
    this.changedNodes = [];
    this.pools.clear();
    this.nodesByService.clear();
    this.infos = new Map();
    this.lackingLimits.clear();
    for (const node of view.nodes()) this.putNode(node.id, node);
    for (const task of view.records()) this.count(task, 1);
    this.holds.rebuild(view);
  }

  node(id: string): NodeInfo | undefined {
    return this.infos.get(id);
  }

  nodes(): NodeInfo[] {
    return [...this.infos.values()];
  }

  /** Nodes that run the service, or on which it failed recently. */
  nodesWithService(serviceId: string): Iterable<NodeInfo> {
    return this.nodesByService.get(serviceId) ?? [];
  }

  /** The pool of nodes for these requirements. */
  pool(requirements: Requirements): Pool {
    if (this.changedNodes.length > 4 * this.infos.size + 4096) {
      this.pools.clear();
      this.changedNodes = [];
    }
    const key = poolKey(requirements);
    const known = this.pools.get(key);
    const pool = known?.pool ?? new Pool(requirements, this.infos.values());
    if (known) for (let i = known.seen; i < this.changedNodes.length; i++) pool.update(this.changedNodes[i]!);
    this.pools.delete(key);
    this.pools.set(key, { pool, seen: this.changedNodes.length });
    this.evictPools();
    return pool;
  }

  /** Reserves resources for a task on the node; returns its assignment. */
  reserve(info: NodeInfo, requirements: Requirements, taskId: string): TaskAssignment {
    const assigned = info.reserve(requirements);
    this.pending.set(taskId, { info, requirements, assigned });
    this.update(info, requirements.serviceId);
    return { taskId, nodeId: info.node.id, err: "", genericResources: assigned };
  }

  /** The node on which the task has a reservation that the store does not contain yet. */
  reservedNode(taskId: string): NodeInfo | undefined {
    return this.pending.get(taskId)?.info;
  }

  /** Takes the room that a slot holds, or frees it with `sign` -1. */
  take(room: HeldRoom, sign: 1 | -1): void {
    this.infos.get(room.last.nodeId)?.take(room, room.generic, sign);
  }

  /** Releases the reservation of a task. */
  release(taskId: string): void {
    const reservation = this.pending.get(taskId);
    if (!reservation) return;
    this.pending.delete(taskId);
    reservation.info.release(reservation.requirements, reservation.assigned);
    this.update(reservation.info, reservation.requirements.serviceId);
  }

  /** Counts the task for the ranking, or not with `sign` -1. Its resources stay taken. */
  countWanted(task: TaskRecord, sign: 1 | -1): void {
    const info = this.infos.get(task.nodeId);
    if (!info) return;
    info.countWanted(task, sign);
    this.update(info, task.serviceId);
  }

  /** Whether the store now contains the reserved assignment, so that the task is already counted. */
  private isApplied(id: string, { before, after }: Change<TaskRecord>): boolean {
    const reservation = this.pending.get(id);
    if (!reservation || !before || !after || occupiesNode(before)) return false;
    const { info, requirements } = reservation;
    const same = after.nodeId === info.node.id && after.spec === requirements.spec && !info.removed;
    if (!same || !occupiesNode(after) || !isWanted(after)) return false;
    this.pending.delete(id);
    return true;
  }

  /** Adds the task to the counts of its node, or removes it with `sign` -1. */
  count(task: TaskRecord, sign: 1 | -1): void {
    const info = this.infos.get(task.nodeId);
    if (!info) return;
    info.count(task, sign);
    this.update(info, task.serviceId);
  }

  private update(info: NodeInfo, serviceId: string) {
    if (this.pools.size > 0) this.changedNodes.push(info);
    const nodes = this.nodesByService.get(serviceId);
    if (!info.hasService(serviceId)) {
      if (nodes?.delete(info) && nodes.size === 0) this.nodesByService.delete(serviceId);
    } else if (nodes) nodes.add(info);
    else this.nodesByService.set(serviceId, new Set([info]));
  }

  private putNode(id: string, node: NodeInfo["node"] | undefined) {
    let info = this.infos.get(id);
    if (node && info) info.node = node;
    else if (node) {
      info = new NodeInfo(node);
      this.infos.set(id, info);
    } else if (info) {
      info.removed = true;
      this.infos.delete(id);
    }
    if (!info) return;
    this.changedNodes.push(info);
    if (node?.description?.resources?.limits?.unenforced.length) this.lackingLimits.add(info);
    else this.lackingLimits.delete(info);
  }

  private evictPools() {
    let pooled = 0;
    for (const { pool } of this.pools.values()) pooled += pool.size;
    for (const [key, { pool }] of this.pools) {
      if (pooled <= MAX_POOLED || this.pools.size === 1) return;
      pooled -= pool.size;
      this.pools.delete(key);
    }
  }
}

/** Whether the change affects the counts of a node. */
function affectsUsage({ before, after }: Change<TaskRecord>): boolean {
  if (!before || !after) return true;
  return (
    before.nodeId !== after.nodeId ||
    occupiesNode(before) !== occupiesNode(after) ||
    isWanted(before) !== isWanted(after) ||
    hasFailed(before) !== hasFailed(after) ||
    before.group !== after.group
  );
}
