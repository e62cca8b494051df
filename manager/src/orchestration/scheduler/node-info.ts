import type { Millis } from "@creel/shared";
import { isDeviceKind } from "@creel/shared/devices";
import type { GenericResource, Node, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type HostPort, HostPorts } from "@creel/shared/host-ports";
import { isSameContainer } from "@creel/shared/spec-differences";
import { couldNotStart, hasFailed, isWanted, occupiesNode, type TaskRecord } from "../../state/store/mod.ts";
import { amountOn } from "./devices.ts";
import { type Requirements, type Reservation, type ResourceAmount, reservationOf } from "./requirements.ts";

/**
 * A service avoids a node on which its tasks failed this often within the window. A task that the node could not start
 * (no image, no device, no mount source) counts as this many failures.
 */
export const FAILURE_LIMIT = 5;
export const FAILURE_WINDOW = 5 * 60_000;
const NO_RESOURCES: GenericResource[] = Object.freeze([]) as unknown as GenericResource[];
const WHOLE_SHARE = 10_000;
const LOAD_RANGE = 2 ** 18;

/** A task, or the requirements of one. */
export type ServiceTask = Pick<Requirements, "serviceId" | "spec">;

/** The resources in use on one node. */
export class NodeInfo {
  node: Node;
  /** Whether the node was removed from the cluster. */
  removed = false;
  /** Number of wanted tasks. */
  tasks = 0;
  /** What the wanted tasks reserve. */
  private wantedCpu = 0;
  private wantedMemory = 0;
  private readonly perService = new Map<string, number>();
  /** Created on demand, as most nodes have none of these. */
  private taken: Map<string, number> | undefined;
  /** Counted, since a waiting task shares the names of its predecessor. */
  private takenNames: Map<string, Map<string, number>> | undefined;
  private hostPorts: HostPorts | undefined;
  /** By service id and task id. */
  private failures: Map<string, Map<string, { at: Millis; weight: number; spec: TaskSpec }>> | undefined;

  constructor(node: Node) {
    this.node = node;
  }

  /** Adds the task to the counts, or removes it with `sign` -1. */
  count(task: TaskRecord, sign: 1 | -1): void {
    if (hasFailed(task)) this.countFailure(task, sign);
    if (!occupiesNode(task)) return;
    this.hold(task, sign);
    if (isWanted(task)) this.countWanted(task, sign);
  }

  /** Takes the task's ports and resources, or frees them with `sign` -1. */
  hold(task: TaskRecord, sign: 1 | -1): void {
    this.take(reservationOf(task.group), task.genericResources, sign);
  }

  /** Reserves resources for a new task; returns the generic resources assigned to it. */
  reserve(requirements: Requirements): GenericResource[] {
    const assigned = this.pick(requirements);
    this.take(requirements, assigned, 1);
    this.countWanted(requirements, 1);
    return assigned;
  }

  release(requirements: Requirements, assigned: GenericResource[]): void {
    this.take(requirements, assigned, -1);
    this.countWanted(requirements, -1);
  }

  countWanted({ serviceId, spec: { reservations } }: ServiceTask, sign: 1 | -1): void {
    this.tasks += sign;
    add(this.perService, serviceId, sign);
    if (!reservations) return;
    this.wantedCpu += sign * reservations.nanoCpus;
    this.wantedMemory += sign * reservations.memoryBytes;
  }

  /**
   * How busy the node is; lower is better. A task with a size goes by the reserved share, and then by the number of tasks. Others go
   * by the number first: they do not add to the share, so they would all go to one node.
   */
  load(hasSize: boolean): number {
    if (this.wantedCpu + this.wantedMemory === 0) return hasSize ? this.tasks : this.tasks * LOAD_RANGE;
    const { nanoCpus = 0, memoryBytes = 0 } = this.node.description?.resources ?? {};
    const reserved = Math.max(this.wantedCpu / (nanoCpus || 1), this.wantedMemory / (memoryBytes || 1));
    // whole numbers, so that sums do not depend on their order
    const share = Math.min(Math.round(reserved * WHOLE_SHARE), LOAD_RANGE - 1);
    return hasSize ? share * LOAD_RANGE + this.tasks : this.tasks * LOAD_RANGE + share;
  }

  tasksOf(serviceId: string): number {
    return this.perService.get(serviceId) ?? 0;
  }

  /** Whether the service has tasks here, or failed here recently. */
  hasService(serviceId: string): boolean {
    return this.perService.has(serviceId) || this.failures?.has(serviceId) === true;
  }

  hasDevices({ devices }: Requirements): boolean {
    return devices.length === 0 || this.hasResources(devices.map((amount) => amountOn(this.node, amount)));
  }

  hasResources(amounts: ResourceAmount[]): boolean {
    for (const { resource, count, names } of amounts) {
      if (count > this.free(resource)) return false;
      if (names?.some((name) => !this.freeNames(resource).includes(name))) return false;
    }
    return true;
  }

  private freeNames(kind: string): string[] {
    const used = this.takenNames?.get(kind);
    return (this.node.description?.resources?.named[kind]?.names ?? []).filter((name) => !used?.has(name));
  }

  /** The amount of the resource that is not reserved. */
  free(resource: string): number {
    return totalOf(this.node, resource) - (this.taken?.get(resource) ?? 0);
  }

  hasFreePorts(requirements: Requirements): boolean {
    for (const port of requirements.hostPorts)
      if (this.hostPorts?.conflictsWith(port) || this.hasListener(port)) return false;
    return true;
  }

  /** Whether a program of the node listens on the port, on all addresses. */
  private hasListener({ publishedPort, protocol }: HostPort): boolean {
    const listeners = this.node.description?.listeners ?? [];
    return listeners.some((l) => l.address === "" && l.port === publishedPort && l.protocol === protocol);
  }

  /** The weight of the recent failures of this version here if it reaches the limit, otherwise 0. */
  failurePenalty({ serviceId, spec }: ServiceTask, now: Millis): number {
    let recent = 0;
    for (const failure of this.failures?.get(serviceId)?.values() ?? [])
      if (failure.at > now - FAILURE_WINDOW && isSameContainer(failure.spec, spec)) recent += failure.weight;
    return recent >= FAILURE_LIMIT ? recent : 0;
  }

  /** Selects generic resources for one more task, by name if the node names them. */
  private pick({ amounts, devices }: Requirements): GenericResource[] {
    let assigned = NO_RESOURCES;
    const all =
      devices.length === 0 ? amounts : [...amounts, ...devices.map((each) => amountOn(this.node, each))];
    for (const { resource: kind, count, generic, names: wanted = [] } of all) {
      if (!generic) continue;
      const names = [...new Set([...wanted, ...this.freeNames(kind)])].slice(0, count);
      assigned = [...assigned, { kind, count, names }];
    }
    return assigned;
  }

  /** Takes ports and resources, or frees them with `sign` -1. */
  take({ amounts, hostPorts }: Reservation, generic: GenericResource[], sign: 1 | -1): void {
    for (const { resource, count } of amounts) {
      this.taken ??= new Map();
      add(this.taken, resource, sign * count);
    }
    for (const port of hostPorts) {
      this.hostPorts ??= new HostPorts();
      this.hostPorts.add(port, sign);
    }
    for (const { kind, count, names } of generic) {
      for (const name of names) this.takeName(kind, name, sign);
      if (!isDeviceKind(kind)) continue;
      this.taken ??= new Map();
      add(this.taken, kind, sign * count);
    }
  }

  private takeName(kind: string, name: string, sign: 1 | -1) {
    this.takenNames ??= new Map();
    const used = this.takenNames.getOrInsertComputed(kind, () => new Map());
    add(used, name, sign);
  }

  private countFailure(task: TaskRecord, sign: 1 | -1) {
    this.failures ??= new Map();
    const known = this.failures.getOrInsertComputed(task.serviceId, () => new Map());
    if (sign > 0) known.set(task.id, { at: task.statusAt, weight: failureWeight(task), spec: task.spec });
    else known.delete(task.id);
    if (known.size === 0) this.failures.delete(task.serviceId);
  }
}

/** How many failures a failed task counts as. */
export function failureWeight(task: TaskRecord): number {
  return couldNotStart(task) ? FAILURE_LIMIT : 1;
}

function totalOf({ description }: Node, resource: string): number {
  const all = description?.resources;
  if (resource === "cpu") return all?.nanoCpus ?? 0;
  if (resource === "memory") return all?.memoryBytes ?? 0;
  return all?.named[resource]?.names.length ?? all?.generic[resource] ?? 0;
}

function add(map: Map<string, number>, key: string, n: number) {
  const sum = (map.get(key) ?? 0) + n;
  if (sum === 0) map.delete(key);
  else map.set(key, sum);
}
