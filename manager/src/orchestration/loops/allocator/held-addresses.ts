import { maxOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { AddressRelease, ReleasedAddress } from "@creel/shared/gen/cluster/v1/addresses.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import {
  ADDRESS_RELEASES,
  type ChangeSet,
  changesOf,
  formatIp,
  parseIp,
  type StoreView,
} from "../../../state/store/mod.ts";
import { lostNodes, mayKnow } from "./releases.ts";

interface Hold {
  release: AddressRelease;
  entry: ReleasedAddress;
}

/** The recorded releases by address (see releases.ts). Such an address is allocated only if nothing else is free. */
export class HeldAddresses {
  /** By network id and address, then by the release's id. */
  readonly #holds = new Map<string, Map<number, Map<string, Hold>>>();
  /** The releases that this round has changed. */
  readonly #reused = new Map<string, AddressRelease>();
  #lost: Node[] = [];

  sync(view: StoreView, changed: ChangeSet, isIncremental: boolean): void {
    this.#reused.clear();
    if (!isIncremental) {
      this.#holds.clear();
      for (const release of view.list(ADDRESS_RELEASES)) this.#add(release);
    } else {
      for (const { before, after } of changesOf(ADDRESS_RELEASES, changed)) {
        if (before) this.#remove(before);
        if (after) this.#add(after);
      }
    }
    if (!isIncremental || changed.nodes.size > 0) this.#lost = lostNodes(view);
  }

  has(networkId: string, address: number): boolean {
    return this.#holds.get(networkId)?.has(address) ?? false;
  }

  /** Whether the address was last released by another service. */
  wasAnothers(networkId: string, address: number, serviceId: string): boolean {
    const holds = this.#of(networkId, address);
    const own = holds.filter(({ release }) => release.serviceId === serviceId);
    return lastRelease(holds) > lastRelease(own);
  }

  /** Takes the candidate that was released first, preferring those that no lost node knows as another service's. */
  reuse(networkId: string, candidates: number[], serviceId: string): number | undefined {
    let best: { address: number; foreign: Hold[]; isKnown: boolean; at: number } | undefined;
    for (const address of candidates) {
      const foreign = this.#of(networkId, address).filter(({ release }) => release.serviceId !== serviceId);
      const isKnown = foreign.some(({ entry }) => this.#lost.some((node) => mayKnow(node, entry)));
      const at = lastRelease(foreign);
      if (!best || (isKnown === best.isKnown ? at < best.at : best.isKnown))
        best = { address, foreign, isKnown, at };
    }
    if (!best) return undefined;
    const text = formatIp(best.address);
    for (const { release } of best.foreign.filter(({ entry }) => !entry.isReused)) {
      const { addresses } = this.#reused.get(release.id) ?? release;
      const marked = addresses.map((each) => (each.address === text ? { ...each, isReused: true } : each));
      this.#reused.set(release.id, { ...release, addresses: marked });
    }
    return best.address;
  }

  /** The actions that record this round's reuses, for `creel status`. */
  reuses(): Action[] {
    return [...this.#reused.values()].map((release) => write([ADDRESS_RELEASES.put(release)]));
  }

  #of(networkId: string, address: number): Hold[] {
    return [...(this.#holds.get(networkId)?.get(address)?.values() ?? [])];
  }

  #add(release: AddressRelease): void {
    const held = this.#holds.getOrInsertComputed(release.networkId, () => new Map());
    for (const entry of release.addresses)
      held
        .getOrInsertComputed(parseIp(entry.address) ?? 0, () => new Map())
        .set(release.id, { release, entry });
  }

  #remove({ id, networkId, addresses }: AddressRelease): void {
    const held = this.#holds.get(networkId);
    for (const ip of addresses.map(({ address }) => parseIp(address) ?? 0)) {
      held?.get(ip)?.delete(id);
      if (held?.get(ip)?.size === 0) held.delete(ip);
    }
    if (held?.size === 0) this.#holds.delete(networkId);
  }
}

function lastRelease(holds: Hold[]): number {
  return maxOf(
    holds.map(({ release }) => release.releasedAt),
    0,
  );
}
