import { CreelError } from "../errors/error.ts";

/** Runs at most `permits` jobs at a time; up to `maxQueued` more wait in order, others are refused (`queue_full`). */
export class Semaphore {
  readonly #permits: number;
  readonly #maxQueued: number;
  #running = 0;
  readonly #queue = new Set<() => void>();

  constructor(permits: number, maxQueued: number = Number.POSITIVE_INFINITY) {
    this.#permits = permits;
    this.#maxQueued = maxQueued;
  }

  /** Rejects with the reason of `signal` if that aborts before the job's turn. */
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
