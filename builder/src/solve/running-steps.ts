import type { BuildReply } from "@creel/shared/gen/engine/v1/build.ts";
import { CanceledError, throwIfCanceled } from "./canceled.ts";

type Listener = (reply: BuildReply) => void;

/** Maximum bytes of output that are replayed to a build that joins a running step. */
const MAX_REPLAY = 256 * 1024;

/** Running steps by cache key, so that concurrent builds share identical steps. */
export class RunningSteps {
  readonly #runningSteps = new Map<string, RunningStep>();

  get(key: string): RunningStep | undefined {
    return this.#runningSteps.get(key);
  }

  /**
   * Runs a step for the first build that needs it. `run` reports the step's output to all builds that follow
   * it.
   */
  async lead<T>(key: string, run: (report: Listener) => Promise<T>): Promise<T> {
    const step = new RunningStep();
    this.#runningSteps.set(key, step);
    try {
      const outcome = await run((reply) => step.report(reply));
      step.end();
      return outcome;
    } catch (error) {
      step.end(error);
      throw error;
    } finally {
      if (this.#runningSteps.get(key) === step) this.#runningSteps.delete(key);
    }
  }
}

export class RunningStep {
  readonly #listeners = new Set<Listener>();
  readonly #waiting = new Set<() => void>();
  #replies: BuildReply[] = [];
  #size = 0;
  #ended = false;
  #error: unknown;

  report(reply: BuildReply): void {
    if (reply.kind?.$case === "output") {
      this.#replies.push(reply);
      this.#size += reply.kind.value.data.length;
      while (this.#size > MAX_REPLAY) {
        const [oldest] = this.#replies.splice(0, 1);
        if (oldest?.kind?.$case === "output") this.#size -= oldest.kind.value.data.length;
      }
    }
    for (const listener of this.#listeners) listener(reply);
  }

  end(error?: unknown): void {
    this.#ended = true;
    this.#error = error;
    for (const done of this.#waiting) done();
  }

  /**
   * Waits for the step, and passes its output from the beginning to `listener`. Returns its error, if any.
   */
  async follow(listener: Listener, signal: AbortSignal): Promise<unknown> {
    throwIfCanceled(signal);
    for (const reply of this.#replies) listener(reply);
    this.#listeners.add(listener);
    try {
      if (!this.#ended) await this.#end(signal);
    } finally {
      this.#listeners.delete(listener);
    }
    return this.#error;
  }

  #end(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (then: () => void) => {
        this.#waiting.delete(done);
        signal.removeEventListener("abort", cancel);
        then();
      };
      const done = () => leave(resolve);
      const cancel = () => leave(() => reject(new CanceledError()));
      this.#waiting.add(done);
      signal.addEventListener("abort", cancel);
    });
  }
}
