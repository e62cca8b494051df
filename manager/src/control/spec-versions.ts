import type { ChangeSet } from "../state/store/mod.ts";

interface Versioned {
  meta?: { version: number } | undefined;
  spec?: unknown;
}

/**
 * Knows since which version each object of one kind has its current spec. What the cluster itself writes, like a node's report
 * or the progress of a service's update, raises an object's version too, but is no reason to refuse an update that a client
 * has based on an earlier version.
 */
export class SpecVersions<T extends Versioned> {
  readonly #since = new Map<string, number>();
  readonly #isSame: (before: T["spec"], after: T["spec"]) => boolean;

  constructor(isSame: (before: T["spec"], after: T["spec"]) => boolean) {
    this.#isSame = isSame;
  }

  changed(full: ChangeSet["full"], objects: ReadonlyMap<string, { before?: T; after?: T }>): void {
    if (full) this.#since.clear();
    for (const [id, { before, after }] of objects) {
      if (!after) this.#since.delete(id);
      else if (!before || !(before.spec === after.spec || this.#isSame(before.spec, after.spec)))
        this.#since.set(id, after.meta?.version ?? 0);
      else if (!this.#since.has(id)) this.#since.set(id, before.meta?.version ?? 0);
    }
  }

  /** The object's current version, unless its spec has changed since `version`, which is returned then. */
  toCurrent(id: string, version: number, object: T | undefined): number {
    const current = object?.meta?.version ?? 0;
    const since = this.#since.get(id) ?? current;
    return version >= since && version < current ? current : version;
  }
}
