import { backoff, type Clock, elapsed, isCreelError, type Logger, messageOf, sleep } from "@creel/shared";

/** Errors of calls while the engine restarts or hangs. */
const TRANSIENT_ERRORS = ["engine_unavailable", "engine_unresponsive", "remote_unreachable"] as const;
const RETRY_LIMIT_MS = 60_000;
const RETRY_MS = 200;
const MAX_RETRY_MS = 10_000;

/**
 * Retries engine calls. Once `signal` has aborted, further calls are not made and never settle: the containers then belong to
 * the next worker, or the node has left its cluster.
 */
export class EngineCalls {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #signal: AbortSignal;

  constructor({ clock, logger, signal }: { clock: Clock; logger: Logger; signal: AbortSignal }) {
    this.#clock = clock;
    this.#logger = logger;
    this.#signal = signal;
  }

  /** Retries a call for up to a minute while the engine is unavailable, for example during its restart. */
  async retry<T>(call: () => Promise<T>): Promise<T> {
    const clock = this.#clock;
    let since = elapsed(clock);
    for (;;) {
      const start = elapsed(clock);
      try {
        return await this.#call(call);
      } catch (error) {
        // a call that took this long shows that the engine was available until now
        if (elapsed(clock) - start > RETRY_LIMIT_MS) since = elapsed(clock);
        if (!isTransient(error) || elapsed(clock) - since > RETRY_LIMIT_MS) throw error;
        await sleep(clock, RETRY_MS);
      }
    }
  }

  /**
   * Retries a container call indefinitely, because an engine error says nothing about the container's process. Returns
   * undefined if the container does not exist, or is already in the requested state.
   */
  async retryForever<T>(what: string, container: string, call: () => Promise<T>): Promise<T | undefined> {
    for (let failures = 1; ; ) {
      try {
        return await this.#call(call);
      } catch (error) {
        if (isCreelError(error, "no_such_container") || isCreelError(error, "not_modified")) return undefined;
        failures = isTransient(error) || isCreelError(error, "stopped") ? 1 : failures + 1;
        const pause = backoff(RETRY_MS, MAX_RETRY_MS, failures);
        if (failures > 1 && pause < MAX_RETRY_MS)
          this.#logger.warn(
            { container, error: messageOf(error) },
            `could not ${what} the container of a task; retrying`,
          );
        await sleep(this.#clock, pause);
      }
    }
  }

  #call<T>(call: () => Promise<T>): Promise<T> {
    return this.#signal.aborted ? new Promise(() => {}) : call();
  }
}

export function isTransient(error: unknown): boolean {
  return TRANSIENT_ERRORS.some((code) => isCreelError(error, code));
}
