import { isCreelError, type Millis } from "@creel/shared";

/** Longer than a deposed leader needs to step down, and than trying all managers takes. */
const CONFIRMATION_MS = 5_000;
const CONFIRMATIONS = 3;

/**
 * Decides whether this node was removed from the cluster, which stops all of its tasks. One rejection is not proof: it may come
 * from a manager with a stale store.
 */
export class RemovalEvidence {
  #since = 0;
  #rejections = 0;

  /** Call with the outcome of every session attempt. Returns true once the removal is confirmed. */
  isCertain({ established, error }: { established: boolean; error: unknown }, now: Millis): boolean {
    if (established) this.#rejections = 0;
    if (!isCreelError(error, "node_removed")) return false;
    // this leader had accepted the node, so it has seen the removal itself
    if (established) return true;
    if (this.#rejections++ === 0) this.#since = now;
    return this.#rejections >= CONFIRMATIONS && now - this.#since >= CONFIRMATION_MS;
  }
}
