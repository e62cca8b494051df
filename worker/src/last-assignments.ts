// Persists the last assignments, so that a node can resume serving after a reboot even if there is no leader.

import { type Clock, type Logger, messageOf, type Timer } from "@creel/shared";
import {
  type AssignedNetwork,
  type Assignments,
  LastAssignments,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RoutingEntry } from "@creel/shared/gen/cluster/v1/routes.ts";
import { type AnnouncementKeys, ApplyRequest, type Peer } from "@creel/shared/gen/engine/v1/network.ts";
import { dataMounts } from "@creel/shared/mount-kinds";
import { policyOfTask } from "@creel/shared/policy";
import { joinedServices } from "@creel/shared/stack";
import { routingOf } from "./assignments.ts";
import type { AssignedBalancers } from "./balancers.ts";
import { secretAndConfigKeys } from "./tasks/secret-files.ts";
import { runsOnce } from "./tasks/start.ts";

/** Changes within this time are written together. */
const SAVE_MS = 3_000;

/** Where a node keeps its last assignments. */
export interface AssignmentStorage {
  read(): Promise<Uint8Array | undefined>;
  write(data: Uint8Array): Promise<void>;
  /** True on a manager, which has the keys of certificates and networks in its Raft log anyway, with the same encryption. */
  mayHoldKeys(): boolean;
}

interface Options {
  storage: AssignmentStorage;
  balancers: AssignedBalancers;
  clock: Clock;
  logger: Logger;
}

/** Whether a task can restart without the leader: a duplicate on another node is harmless, and it needs no in-memory state. */
export function mayResume(task: Task): boolean {
  const { spec, desiredState, serviceLabels } = task;
  const { container } = spec;
  if (runsOnce(task) || container.runOptions?.startedByClient) return false;
  const isExclusive =
    policyOfTask({ serviceLabels, spec }).copies.singleton || dataMounts(container.mounts).length > 0;
  const needs = [
    ...secretAndConfigKeys(container),
    ...joinedServices(container),
    ...(container.runOptions?.postStart ?? []),
  ];
  return desiredState === TaskState.TASK_STATE_RUNNING && !isExclusive && needs.length === 0;
}

/** Accumulates the leader's assignments, and saves the part that is safe to resume. Never saves specs, secrets or configs. */
export class AssignmentRecorder {
  readonly #options: Options;
  #tasks = new Set<string>();
  readonly #networks = new Map<string, AssignedNetwork>();
  readonly #peers = new Map<string, Map<string, Peer>>();
  readonly #announcementKeys = new Map<string, AnnouncementKeys>();
  readonly #routing = new Map<string, RoutingEntry>();
  #withPrimary: string[] = [];
  #engineInstance = "";
  #timer: Timer | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(options: Options) {
    this.#options = options;
  }

  record(assignments: Assignments, engineInstance: string): void {
    const { full, primaries, specs, specOf } = assignments;
    const routing = routingOf(assignments);
    this.#engineInstance = engineInstance;
    if (full) {
      this.#tasks = this.#tasks.intersection(new Set(assignments.laterTasks));
      for (const each of [this.#networks, this.#peers, this.#announcementKeys]) each.clear();
    }
    if (full || primaries) this.#withPrimary = primaries?.services.map(({ serviceId }) => serviceId) ?? [];
    for (const id of assignments.removeTasks) this.#tasks.delete(id);
    for (const [i, task] of assignments.setTasks.entries()) {
      const spec = specs[specOf[i] ?? 0];
      if (spec?.container && mayResume({ ...task, spec })) this.#tasks.add(task.id);
      else this.#tasks.delete(task.id);
    }
    for (const id of assignments.removeNetworks)
      for (const each of [this.#networks, this.#peers, this.#announcementKeys]) each.delete(id);
    for (const each of assignments.setNetworks) if (each.network) this.#networks.set(each.network.id, each);
    for (const request of assignments.endpoints) {
      const peers = this.#peers.getOrInsertComputed(request.networkId, () => new Map());
      if (request.full) peers.clear();
      for (const address of request.removePeers) peers.delete(address);
      for (const peer of request.setPeers) peers.set(peer.address, peer);
      if (request.announcementKeys)
        this.#announcementKeys.set(request.networkId, { ...request.announcementKeys, tickets: [] });
    }
    if (routing?.full) this.#routing.clear();
    for (const key of routing?.remove ?? []) this.#routing.delete(key);
    for (const [key, entry] of Object.entries(routing?.set ?? {})) this.#routing.set(key, entry);
    this.#timer ??= this.#options.clock.after(SAVE_MS, () => void this.flush());
  }

  /** Saves pending changes now. */
  flush(): Promise<void> {
    const { storage, logger } = this.#options;
    if (!this.#timer) return this.#saving;
    this.#timer.cancel();
    this.#timer = undefined;
    this.#saving = this.#saving
      .then(() => storage.write(LastAssignments.encode(this.#snapshot(storage.mayHoldKeys())).finish()))
      .catch((error: unknown) =>
        logger.warn({ error: messageOf(error) }, "cannot save this node's assignments"),
      );
    return this.#saving;
  }

  /** Services with a primary are saved without backends: another member may have taken over by the next boot. */
  #snapshot(withKeys: boolean): LastAssignments {
    const networks = [...this.#networks].filter(([, { network }]) => withKeys || !network?.encrypted);
    const endpoints = networks.map(
      ([networkId]): ApplyRequest => ({
        ...ApplyRequest.fromPartial({ networkId, full: true }),
        set: this.#options.balancers.onNetwork(networkId).map((each) => ({
          ...each,
          hold: undefined,
          ...(this.#withPrimary.includes(each.id) && { backends: [], pools: [] }),
        })),
        setPeers: [...(this.#peers.get(networkId)?.values() ?? [])],
        announcementKeys: withKeys ? this.#announcementKeys.get(networkId) : undefined,
      }),
    );
    const entries = [...this.#routing].flatMap(([key, { kind }]): [string, RoutingEntry][] => {
      if (kind?.$case === "certificate" && !withKeys) return [];
      // Drains and pauses may have ended by the next boot.
      if (kind?.$case === "peer")
        return [[key, { kind: { ...kind, value: { ...kind.value, isDrained: false, pausedUntil: 0 } } }]];
      // drop the credentials; a protected route without users denies everyone
      if (kind?.$case === "route" && !withKeys)
        return [[key, { kind: { ...kind, value: { ...kind.value, users: [] } } }]];
      if (kind?.$case === "backends" && this.#withPrimary.includes(kind.value.serviceId))
        return [[key, { kind: { ...kind, value: { ...kind.value, tasks: [] } } }]];
      return [[key, { kind }]];
    });
    return {
      engineInstance: this.#engineInstance,
      taskIds: [...this.#tasks],
      networks: networks.map(([, each]) => each),
      endpoints,
      routing: { full: true, set: Object.fromEntries(entries), remove: [] },
    };
  }
}
