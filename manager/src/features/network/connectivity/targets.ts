import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isReady } from "../../../state/store/mod.ts";

/** A worker connects to this many nodes in rotation, so that its work does not grow with the cluster. */
const PER_ROUND = 10;
/** A failed connection is tried again in each of this many rounds, which also confirms one that flaps. */
const RETRY_ROUNDS = 6;

/** Chooses the TCP connections that the nodes test in each round. */
export class ProbeTargets {
  #round = 0;
  /** The round of each path's last failure. */
  readonly #failures = new Map<string, number>();

  nextRound(): void {
    this.#round++;
    for (const [path, round] of this.#failures)
      if (this.#round - round > RETRY_ROUNDS) this.#failures.delete(path);
  }

  recordFailures(fromId: string, toIds: string[]): void {
    for (const toId of toIds) this.#failures.set(`${fromId} ${toId}`, this.#round);
  }

  /**
   * Connections to and from managers affect leadership, and those to down nodes explain outages, so both are tested in every
   * round.
   */
  of(from: Node, others: Node[]): Node[] {
    if (from.manager) return others;
    const hasTurn = (index: number): boolean => (index + this.#round * PER_ROUND) % others.length < PER_ROUND;
    return others.filter(
      (to, index) =>
        hasTurn(index) || to.manager || !isReady(to) || this.#failures.has(`${from.id} ${to.id}`),
    );
  }
}
