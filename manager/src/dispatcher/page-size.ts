import type { Millis } from "@creel/shared";

const MIN_BYTES = 256 << 10;
const MAX_BYTES = 4 << 20;
/** Other assignments wait for a message's acknowledgement, so its size adapts to take about this long. */
const TARGET_MS = 500;

/** Limits the bytes of each list in one node's messages. What does not fit follows in the next message. */
export class PageSize {
  #limit = MIN_BYTES;
  #unacknowledged = 0;

  /** The first of `items` that fit one message. One item may be over the limit by itself, and is not counted. */
  take<Item>(items: Iterable<Item>, bytesOf: (item: Item) => number): Item[] {
    const page: Item[] = [];
    let total = 0;
    let oversized = 0;
    for (const item of items) {
      const bytes = bytesOf(item);
      if (oversized === 0 && bytes > this.#limit) oversized = bytes;
      else if (total + bytes > this.#limit) break;
      else total += bytes;
      page.push(item);
    }
    this.#unacknowledged += total + oversized;
    return page;
  }

  /** The node has acknowledged the last message after `ms`. */
  acknowledged(ms: Millis): void {
    const bytes = this.#unacknowledged;
    this.#unacknowledged = 0;
    // the time for a small message says nothing about the link
    if (bytes < MIN_BYTES / 2) return;
    this.#limit = Math.min(Math.max((bytes * TARGET_MS) / Math.max(ms, 1), MIN_BYTES), MAX_BYTES);
  }
}

/** Returns a function for the encoded size of immutable messages, which encodes each only once. */
export function encodedSize<Message extends object>(codec: {
  encode(message: Message): { finish(): Uint8Array };
}): (message: Message) => number {
  const sizes = new WeakMap<Message, number>();
  return (message) => sizes.getOrInsertComputed(message, () => codec.encode(message).finish().length);
}
