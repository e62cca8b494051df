import { RoutingEntry, type RoutingUpdate } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { ChangeSet, StoreView } from "../state/store/mod.ts";
import { encodedSize, type PageSize } from "./page-size.ts";

const entryBytes = encodedSize(RoutingEntry);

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
  #continues = false;

  /** Whether the last update was a page, and more follow. */
  get continues(): boolean {
    return this.#continues;
  }

  /** The changes since the last call, or with `page` the first of them; undefined if there are none. */
  next({ entries, version }: Routing, page?: PageSize): RoutingUpdate | undefined {
    if (version === this.#version) return undefined;
    const changed = [...entries.entries().filter(([key, entry]) => this.#sent.get(key) !== entry)];
    const set = page?.take(changed, ([, entry]) => entryBytes(entry)) ?? changed;
    for (const [key, entry] of set) this.#sent.set(key, entry);
    const update: RoutingUpdate = { full: this.#version === -1, set: Object.fromEntries(set), remove: [] };
    const isStarted = this.#continues;
    this.#continues = set.length < changed.length;
    if (this.#continues) return update;
    this.#version = version;
    update.remove = [...this.#sent.keys()].filter((key) => !entries.has(key));
    for (const key of update.remove) this.#sent.delete(key);
    return isStarted || set.length + update.remove.length > 0 ? update : undefined;
  }
}
