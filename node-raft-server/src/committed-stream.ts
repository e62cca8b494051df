import { CreelError } from "@creel/shared";
import type { Committed, LogIndex } from "./types.ts";

type Item = Committed | { kind: "reached"; index: LogIndex };

/** The size of an item; the native side counts the same way. */
const sizeOf = (item: Committed) => 64 + (item.kind === "membership" ? 0 : item.data.length);

/** The queue of committed items between the Raft node and its only consumer. It tracks which index the consumer has applied. */
export class CommittedStream implements AsyncIterable<Committed>, AsyncIterator<Committed> {
  readonly #queue: Item[] = [];
  #head = 0;
  readonly #consumed: (bytes: number) => void;
  #unreported = 0;
  #waiting: { resolve: (r: IteratorResult<Committed>) => void; reject: (e: unknown) => void } | undefined;
  #ended: { error?: CreelError } | undefined;
  #delivered: LogIndex = 0;
  #applied: LogIndex = 0;
  #watchers: { index: LogIndex; done: () => void }[] = [];

  constructor(consumed: (bytes: number) => void) {
    this.#consumed = consumed;
  }

  /** The last index that the consumer has applied. */
  get appliedIndex(): LogIndex {
    return this.#applied;
  }

  [Symbol.asyncIterator](): AsyncIterator<Committed> {
    return this;
  }

  next(): Promise<IteratorResult<Committed>> {
    if (this.#waiting) {
      return Promise.reject(
        new CreelError("internal", { message: "`committed` can only have one consumer" }),
      );
    }
    // a request for the next item means that the last one is applied
    this.#advance(this.#delivered);
    const item = this.#take();
    if (item) return Promise.resolve({ done: false, value: item });
    if (this.#ended?.error) return Promise.reject(this.#ended.error);
    if (this.#ended) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
    });
  }

  /** Called when the consumer exits its loop. */
  return(): Promise<IteratorResult<Committed>> {
    return Promise.resolve({ done: true, value: undefined });
  }

  push(item: Item): void {
    this.#queue.push(item);
    if (!this.#waiting) return;
    const next = this.#take();
    if (!next) return;
    const { resolve } = this.#waiting;
    this.#waiting = undefined;
    resolve({ done: false, value: next });
  }

  /** The consumer has applied everything up to `index`. */
  applied(index: LogIndex): void {
    this.#advance(Math.min(index, this.#delivered));
  }

  /** Calls `done` once the consumer has applied `index`. */
  whenApplied(index: LogIndex, done: () => void): void {
    if (index <= this.#applied) {
      done();
      return;
    }
    let at = this.#watchers.length;
    while (at > 0 && this.#watchers[at - 1]!.index > index) at -= 1;
    this.#watchers.splice(at, 0, { index, done });
  }

  /** Ends the consumer's loop, or makes it throw `error`. */
  end(error?: CreelError): void {
    if (this.#ended) return;
    this.#ended = error ? { error } : {};
    this.#watchers = [];
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (error) waiting?.reject(error);
    else waiting?.resolve({ done: true, value: undefined });
  }

  #take(): Committed | undefined {
    while (this.#head < this.#queue.length) {
      const item = this.#queue[this.#head]!;
      this.#queue[this.#head] = undefined as never;
      this.#head += 1;
      if (item.kind === "reached") {
        this.#delivered = item.index;
        this.#advance(item.index);
        continue;
      }
      this.#compact();
      this.#delivered = item.index;
      this.#report(sizeOf(item));
      return item;
    }
    this.#compact();
    return undefined;
  }

  #compact(): void {
    if (this.#head < this.#queue.length && this.#head < 1024) return;
    this.#queue.splice(0, this.#head);
    this.#head = 0;
  }

  #report(bytes: number): void {
    this.#unreported += bytes;
    if (this.#unreported < 1 << 20 && this.#head < this.#queue.length) return;
    this.#consumed(this.#unreported);
    this.#unreported = 0;
  }

  #advance(index: LogIndex): void {
    if (index <= this.#applied) return;
    this.#applied = index;
    let count = 0;
    while (count < this.#watchers.length && this.#watchers[count]!.index <= index) count += 1;
    for (const watcher of this.#watchers.splice(0, count)) watcher.done();
  }
}
