import type { Clock, Millis } from "@creel/shared";
import { elapsed } from "@creel/shared";
import type { ContentStat } from "@creel/shared/gen/cluster/v1/images.ts";

/** Smaller blobs are sent without checking how often this node has sent them. */
export const SMALL_BLOB_BYTES = 1 << 20;
/** Concurrent transfers from this node. A blob that is not small is sent to one node at a time. */
const MAX_TRANSFERS = 8;
const MAX_SMALL_TRANSFERS = 64;
/** Number of blobs whose counts are kept. */
const MAX_COUNTED = 4096;

/** How long at most peers avoid an overused node, in case the other sources are stuck. Idle counts expire after this time. */
export const FAIRNESS_WINDOW_MS = 120_000;

interface Count {
  sending: number;
  sent: number;
  /** When the last transfer ended. */
  ended: Millis;
}

/** A transfer from this node to another one. */
export interface OutgoingTransfer {
  add(bytes: number): void;
  end(): void;
}

/** Counts transfers of blobs from and to this node. Other nodes use the counts to select a node to download from. */
export class TransferTracker {
  readonly #counts = new Map<string, Count>();
  readonly #receiving = new Map<string, number>();
  readonly #clock: Clock;
  #large = 0;
  #small = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts a transfer of the blob from `offset` on; undefined if this node has reached its limit, or has sent more of the blob than
   * `knownSent`, which the receiver saw when it chose this node.
   */
  startSending(
    digest: string,
    size: number,
    offset: number,
    knownSent = Number.POSITIVE_INFINITY,
  ): OutgoingTransfer | undefined {
    const small = size < SMALL_BLOB_BYTES;
    const count = this.#count(digest);
    const isTaken = count.sending > 0 || count.sent > knownSent;
    const isBusy = small ? this.#small >= MAX_SMALL_TRANSFERS : this.#large >= MAX_TRANSFERS || isTaken;
    if (isBusy) return undefined;
    if (small) this.#small++;
    else this.#large++;
    count.sending++;
    // counted in advance, so that a transfer that has just started counts too
    let remaining = size - offset;
    count.sent += remaining;
    this.#keep(digest, count);
    let ended = false;
    return {
      add: (bytes) => {
        remaining -= bytes;
      },
      end: () => {
        if (ended) return;
        ended = true;
        count.sending--;
        count.sent -= remaining;
        count.ended = elapsed(this.#clock);
        if (small) this.#small--;
        else this.#large--;
      },
    };
  }

  /** This node starts to receive the blob; returns a function to call when the transfer has ended. */
  startReceiving(digest: string): () => void {
    this.#receiving.set(digest, (this.#receiving.get(digest) ?? 0) + 1);
    return () => {
      const left = this.#receiving.get(digest)! - 1;
      if (left === 0) this.#receiving.delete(digest);
      else this.#receiving.set(digest, left);
    };
  }

  stat(digest: string, size: number): ContentStat {
    const { sending, sent } = this.#count(digest);
    return { size, sending, sent, receiving: this.#receiving.has(digest) };
  }

  #count(digest: string): Count {
    const count = this.#counts.get(digest);
    const isExpired = count?.sending === 0 && elapsed(this.#clock) - count.ended > FAIRNESS_WINDOW_MS;
    return !count || isExpired ? { sending: 0, sent: 0, ended: 0 } : count;
  }

  /** Keeps the blobs that were sent most recently. */
  #keep(digest: string, count: Count): void {
    this.#counts.delete(digest);
    this.#counts.set(digest, count);
    for (const [oldest, { sending }] of this.#counts) {
      if (this.#counts.size <= MAX_COUNTED) return;
      if (sending === 0) this.#counts.delete(oldest);
    }
  }
}
