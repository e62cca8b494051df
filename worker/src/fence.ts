import { type Clock, type Logger, messageOf, sleep } from "@creel/shared";
import type { Assignments, Primaries } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { RoutingEntry } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ApplyRequest } from "@creel/shared/gen/engine/v1/network.ts";
import { routingOf } from "./assignments.ts";
import type { AssignedBalancers } from "./balancers.ts";
import type { Engine, HttpProxy } from "./dependencies.ts";

const POLL_MS = 1_000;
const NONE: Primaries = { managers: [], services: [] };

export interface FenceOptions {
  engine: Pick<Engine, "silentNodes" | "applyEndpoints">;
  balancers: AssignedBalancers;
  proxy?: Pick<HttpProxy, "update"> | undefined;
  session: { readonly connected: boolean; reconnect(): void };
  clock: Clock;
  logger: Logger;
  signal: AbortSignal;
}

/**
 * Prevents split-brain traffic. If this node is partitioned from at least half of the managers and half of a service's members,
 * they may elect a new primary without its knowledge, so it removes that service's backends from its load balancers and proxy.
 * The leader's next full assignments restore them.
 */
export class Fence {
  readonly #options: FenceOptions;
  #primaries = NONE;
  readonly #routing = new Map<string, RoutingEntry>();
  /** The services from whose members the node was partitioned at the last check. */
  #partitioned = new Set<string>();
  readonly #fenced = new Set<string>();
  #isWatching = false;

  constructor(options: FenceOptions) {
    this.#options = options;
  }

  /** Call with every assignment message before applying it. */
  assigned(assignments: Assignments): void {
    const { full, primaries } = assignments;
    const routing = routingOf(assignments);
    if (routing?.full) this.#routing.clear();
    if (full || routing?.full) this.#fenced.clear();
    for (const key of routing?.remove ?? []) this.#routing.delete(key);
    for (const [key, entry] of Object.entries(routing?.set ?? {}))
      if (entry.kind?.$case === "backends") this.#routing.set(key, entry);
    this.#primaries = primaries ?? (full ? NONE : this.#primaries);
    if (!this.#isWatching) void this.#watch();
  }

  async #watch(): Promise<void> {
    const { clock, logger, signal } = this.#options;
    this.#isWatching = true;
    while (this.#primaries.services.length > 0 && !signal.aborted) {
      await this.#checkPartition().catch((error: unknown) =>
        logger.debug(
          { error: messageOf(error) },
          "could not find out whether this node is cut off; retrying",
        ),
      );
      await sleep(clock, POLL_MS, signal);
    }
    this.#isWatching = false;
  }

  async #checkPartition(): Promise<void> {
    const { engine, session, logger, signal } = this.#options;
    const unreachable = new Set(await engine.silentNodes());
    const isLost = (nodes: string[]) =>
      nodes.length > 0 && 2 * nodes.filter((node) => unreachable.has(node)).length >= nodes.length;
    const { managers, services } = this.#primaries;
    const partitioned = services
      .filter(({ nodes }) => isLost(managers) && isLost(nodes))
      .map(({ serviceId }) => serviceId);
    // no need to fence again if the session reconnected despite the partition: it delivers every change
    const toFence = partitioned.filter(
      (id) => !this.#fenced.has(id) && !(session.connected && this.#partitioned.has(id)),
    );
    if (toFence.length > 0 && !signal.aborted) {
      logger.warn({ services: toFence }, "this node is cut off, and closes the addresses of primaries");
      try {
        for (const id of toFence) await this.#fence(id);
      } finally {
        session.reconnect();
      }
    }
    this.#partitioned = new Set(partitioned);
  }

  async #fence(serviceId: string): Promise<void> {
    const { engine, balancers, proxy } = this.#options;
    for (const [key, { kind }] of this.#routing) {
      if (kind?.$case !== "backends" || kind.value.serviceId !== serviceId) continue;
      const entry: RoutingEntry = { kind: { $case: "backends", value: { ...kind.value, tasks: [] } } };
      proxy?.update({ full: false, set: { [key]: entry }, remove: [] });
    }
    for (const balancer of balancers.withId(serviceId)) {
      const set = [{ ...balancer, backends: [], pools: [] }];
      await engine.applyEndpoints(ApplyRequest.fromPartial({ networkId: balancer.networkId, set }));
    }
    this.#fenced.add(serviceId);
  }
}
