import type { Step } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { World } from "../world.ts";
import { contentsOf } from "./data-disk.ts";
import type { DataSteps } from "./data-steps.ts";

/** Checks that no step destroys the last copy of a write that has reached a standby copy or the repository. */
export class WriteChecker {
  readonly #steps: DataSteps;
  /** Writes that an operator has discarded, by deleting them or by choosing data without them. */
  readonly #givenUp = new Set<number>();
  readonly #copied = new Set<number>();

  constructor(world: World, steps: DataSteps) {
    this.#steps = steps;
    steps.observe = (step, run) => {
      // a generation counts as a copy only once the leader has recorded it
      const before = this.#stored(false);
      const result = run();
      const after = this.#stored(true);
      const lost = [...before].filter((write) => !after.has(write) && this.#isProtected(write, step));
      if (lost.length > 0)
        world.fail(`the step ${describe(step)} has destroyed the writes ${lost.join(", ")}`);
      for (const { data } of steps.repository) this.#noteCopied(data.writes);
      for (const { standby } of steps.disks.values())
        for (const generations of standby.values())
          for (const { writes, isPending } of generations.values()) if (!isPending) this.#noteCopied(writes);
      return result;
    };
  }

  /** Allows retention to remove these writes from now on. */
  giveUp(writes: Iterable<number>): void {
    for (const write of writes) this.#givenUp.add(write);
  }

  /** All writes that exist anywhere. */
  #stored(withPending: boolean): Set<number> {
    const { disks, repository } = this.#steps;
    const all = [...disks.values().flatMap(contentsOf), ...repository.map(({ data }) => data)];
    return new Set(
      all.flatMap((data) => (withPending || !("isPending" in data && data.isPending) ? data.writes : [])),
    );
  }

  #noteCopied(writes: number[]): void {
    for (const write of writes) this.#copied.add(write);
  }

  #isProtected(write: number, { kind }: Step): boolean {
    // a scratch volume does not count as a copy
    if (!this.#copied.has(write) || kind?.$case === "tidy") return false;
    return !this.#givenUp.has(write);
  }
}

function describe({ kind }: Step): string {
  return kind?.$case === "standby" ? `standby ${kind.value.action}` : String(kind?.$case);
}
