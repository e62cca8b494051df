import { CreelError } from "../errors/error.ts";

/** Runs at most `permits` jobs concurrently. Up to `maxQueued` more wait in order; the rest are rejected with `queue_full`. */
export class Semaphore {
  readonly #permits: number;
  readonly #maxQueued: number;
  #running = 0;
  readonly #queue = new Set<() => void>();

  constructor(permits: number, maxQueued: number = Number.POSITIVE_INFINITY) {
    this.#permits = permits;
    this.#maxQueued = maxQueued;
  }

  /** Rejects with the signal's reason if it aborts before the job starts. */
  async run<T>(job: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (this.#running < this.#permits) this.#running++;
    else await this.#wait(signal);
    try {
      return await job();
    } finally {
      const [next] = this.#queue;
      if (next) next();
      else this.#running--;
    }
  }

  #wait(signal?: AbortSignal): Promise<void> {
    if (this.#queue.size >= this.#maxQueued) throw new CreelError("queue_full");
    return new Promise((resolve, reject) => {
      const leave = () => {
        this.#queue.delete(enter);
        signal?.removeEventListener("abort", cancel);
      };
      const enter = () => {
        leave();
        resolve();
      };
      const cancel = () => {
        leave();
        reject(signal?.reason);
      };
      this.#queue.add(enter);
      signal?.addEventListener("abort", cancel);
    });
  }
}
