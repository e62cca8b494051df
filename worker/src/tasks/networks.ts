import { type Clock, type Logger, messageOf, type Timer } from "@creel/shared";
import type { AssignedNetwork } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Network } from "@creel/shared/gen/engine/v1/network.ts";
import { ipv6Of } from "@creel/shared/overlay-addresses";
import type { Engine } from "../ports.ts";

const RETRY_MS = 300;

/** Which of the cluster's networks are special, by their ids. */
export interface NetworkKinds {
  readonly ingress: ReadonlySet<string>;
  /** Their containers have no connection to the outside. */
  readonly internal: ReadonlySet<string>;
}

/** Creates and removes this node's overlay networks. */
export class Networks implements NetworkKinds {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #retry: Timer | undefined;
  readonly #assigned = new Set<string>();
  readonly ingress = new Set<string>();
  readonly internal = new Set<string>();

  constructor(engine: Engine, clock: Clock, logger: Logger) {
    this.#engine = engine;
    this.#clock = clock;
    this.#logger = logger;
  }

  async set(assigned: AssignedNetwork[]): Promise<void> {
    for (const { network, nodeAddress } of assigned) {
      if (network?.spec === undefined) continue;
      this.#assigned.add(network.id);
      if (network.spec.ingress) this.ingress.add(network.id);
      if (network.spec.internal) this.internal.add(network.id);
      await this.#engine.createNetwork(
        Network.fromPartial({
          id: network.id,
          name: network.spec.name,
          driver: "overlay",
          subnet: network.subnet,
          gateway: network.gateway,
          ipv6: network.spec.ipv6,
          noIpv4: network.spec.noIpv4,
          subnet6: network.spec.subnet6,
          gateway6: ipv6Of(network, network.gateway),
          internal: network.spec.internal,
          attachable: network.spec.attachable,
          ingress: network.spec.ingress,
          vni: network.vni,
          encrypted: network.encrypted,
          mtu: Number(network.spec.options["com.docker.network.driver.mtu"] ?? 0),
          nodeAddress,
          labels: network.spec.labels,
          options: network.spec.options,
          scope: "swarm",
        }),
      );
    }
  }

  /** Removal is retried while a network still has containers. */
  async remove(ids: string[]): Promise<void> {
    for (const id of ids) this.#assigned.delete(id);
    this.#retry?.cancel();
    this.#retry = undefined;
    let remaining = 0;
    for (const network of await this.#engine.networks()) {
      if (network.driver !== "overlay" || this.#assigned.has(network.id)) continue;
      try {
        await this.#engine.removeNetwork(network.id);
        this.ingress.delete(network.id);
        this.internal.delete(network.id);
      } catch (error) {
        remaining++;
        this.#logger.debug(
          { network: network.id, error: messageOf(error) },
          "could not remove a network yet; retrying",
        );
      }
    }
    if (remaining > 0) this.#retry = this.#clock.after(RETRY_MS, () => void this.remove([]).catch(() => {}));
  }

  /** Stops retrying removals. */
  stop(): void {
    this.#retry?.cancel();
  }

  /** Removes all overlay networks except those in `ids`. */
  async retain(ids: ReadonlySet<string>): Promise<void> {
    this.#assigned.clear();
    for (const id of ids) this.#assigned.add(id);
    await this.remove([]);
  }
}
