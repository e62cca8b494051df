import type { ChangeSet } from "../state/store/mod.ts";

interface Versioned {
  meta?: { version: number } | undefined;
  spec?: unknown;
}

/**
 * Tracks the version at which each object's spec last changed. Status writes, such as a node's report or an update's progress,
 * also raise an object's version, but should not make a client's update fail with a version conflict.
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

  /** Returns the object's current version if its spec is unchanged since `version`; otherwise `version`. */
  toCurrent(id: string, version: number, object: T | undefined): number {
    const current = object?.meta?.version ?? 0;
    const since = this.#since.get(id) ?? current;
    return version >= since && version < current ? current : version;
  }
}
