import { CreelError } from "@creel/shared";
import type { Assignments, BackendChange } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { Balancer } from "@creel/shared/gen/engine/v1/network.ts";

/** Caches this node's load balancers, because the leader sends backend deltas and the engine accepts only whole balancers. */
export class AssignedBalancers {
  /** Keyed by network id, then balancer id. */
  readonly #networks = new Map<string, Map<string, Balancer>>();

  /** Call with every assignment message before applying it. Expands `backendChanges` into whole balancers in `endpoints`. */
  complete({ full, removeNetworks, endpoints, backendChanges }: Assignments): void {
    if (full) this.#networks.clear();
    for (const id of removeNetworks) this.#networks.delete(id);
    for (const request of endpoints) {
      const balancers = this.#networks.getOrInsertComputed(request.networkId, () => new Map());
      if (request.full) balancers.clear();
      for (const change of backendChanges)
        if (change.networkId === request.networkId)
          request.set.push(withChange(balancers.get(change.balancerId), change));
      for (const id of request.remove) balancers.delete(id);
      for (const balancer of request.set) balancers.set(balancer.id, balancer);
    }
  }

  onNetwork(networkId: string): Balancer[] {
    return [...(this.#networks.get(networkId)?.values() ?? [])];
  }

  /** The balancer with this id on each network that has one. */
  withId(id: string): Balancer[] {
    return [...this.#networks.values()].flatMap((balancers) => balancers.get(id) ?? []);
  }
}

function withChange(balancer: Balancer | undefined, { balancerId, set, remove }: BackendChange): Balancer {
  if (!balancer)
    throw new CreelError("internal", { message: `backends of the unknown balancer ${balancerId}` });
  const replaced = new Set([...remove, ...set.map(({ address }) => address)]);
  return {
    ...balancer,
    backends: balancer.backends.filter(({ address }) => !replaced.has(address)).concat(set),
  };
}
