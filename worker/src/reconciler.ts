import { Backoff, type Clock, type Logger, messageOf, sleep } from "@creel/shared";

const RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;

export interface ReconcilerOptions {
  clock: Clock;
  logger: Logger;
  /** Called after each attempt, with its error; empty: it succeeded. */
  onResult?: (error: string) => void;
}

/**
 * Applies changes that the managers request for the node itself, such as a new role, one at a time. Each is retried until
 * it succeeds or a newer request replaces it.
 */
export class Reconciler {
  readonly #options: ReconcilerOptions;
  readonly #requests = new Map<string, () => Promise<void>>();
  #stopped = false;
  #backoff = new AbortController();
  #running: Promise<void> | undefined;

  constructor(options: ReconcilerOptions) {
    this.#options = options;
  }

  /** Replaces an earlier request for the same `subject`. */
  request(subject: string, apply: () => Promise<void>): void {
    this.#requests.delete(subject);
    this.#requests.set(subject, apply);
    this.#backoff.abort();
    this.#running ??= this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  /** Resolves when the current attempt has ended; there are no more after it. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#backoff.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, logger, onResult } = this.#options;
    const retries = new Backoff(RETRY_MS, MAX_RETRY_MS);
    while (!this.#stopped) {
      const [next] = this.#requests;
      if (!next) return;
      const [subject, apply] = next;
      this.#backoff = new AbortController();
      let error = "";
      try {
        await apply();
        retries.reset();
      } catch (thrown) {
        error = messageOf(thrown);
        logger.warn({ subject, error }, "could not apply a change requested by the managers; retrying");
      }
      onResult?.(error);
      const isCurrent = this.#requests.get(subject) === apply;
      if (isCurrent) this.#requests.delete(subject);
      if (error === "") continue;
      // to the end of the queue, so that other requests come first
      if (isCurrent) this.#requests.set(subject, apply);
      await sleep(clock, retries.next(), this.#backoff.signal);
    }
  }
}
