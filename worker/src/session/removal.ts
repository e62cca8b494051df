import { isCreelError, type Millis } from "@creel/shared";

/** Longer than a deposed leader takes to notice it, and than it takes to ask all managers. */
const CONFIRMATION_MS = 5_000;
const CONFIRMATIONS = 3;

/**
 * Decides whether this node was removed from the cluster, which ends all of its tasks. One refusal does not prove that: it may
 * come from a manager whose store is behind.
 */
export class RemovalEvidence {
  #since = 0;
  #refusals = 0;

  /** Takes the end of each attempt to keep a session. */
  isCertain({ established, error }: { established: boolean; error: unknown }, now: Millis): boolean {
    if (established) this.#refusals = 0;
    if (!isCreelError(error, "node_removed")) return false;
    // the leader that had this node in its store has seen it go
    if (established) return true;
    if (this.#refusals++ === 0) this.#since = now;
    return this.#refusals >= CONFIRMATIONS && now - this.#since >= CONFIRMATION_MS;
  }
}
