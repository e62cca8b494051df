import type { RoutingEntry, RoutingUpdate } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { ChangeSet, StoreView } from "../state/store/mod.ts";

/** The table that all nodes get for their proxies. */
export interface Routing {
  readonly entries: ReadonlyMap<string, RoutingEntry>;
  readonly version: number;
  /** Returns whether the table has changed. */
  apply(changes: ChangeSet, view: StoreView): boolean;
}

/** Tracks which routing entries were sent to one node. */
export class RoutingTracker {
  readonly #sent = new Map<string, RoutingEntry>();
  #version = -1;

  /** The changes since the last call; undefined if there are none. */
  next({ entries, version }: Routing): RoutingUpdate | undefined {
    if (version === this.#version) return undefined;
    const update: RoutingUpdate = { full: this.#version === -1, set: {}, remove: [] };
    this.#version = version;
    let changed = 0;
    for (const [key, entry] of entries) {
      if (this.#sent.get(key) === entry) continue;
      this.#sent.set(key, entry);
      update.set[key] = entry;
      changed++;
    }
    update.remove = [...this.#sent.keys()].filter((key) => !entries.has(key));
    for (const key of update.remove) this.#sent.delete(key);
    return changed + update.remove.length > 0 ? update : undefined;
  }
}
