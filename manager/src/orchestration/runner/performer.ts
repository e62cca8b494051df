import { backoff, CreelError, messageOf, sleep } from "@creel/shared";
import type { ControllerContext } from "../controllers/controller.ts";

const PAUSE_MS = { first: 100, longest: 5_000, afterError: 10_000 };
const PAUSE_FACTOR = 1.3;

/** A step that waits for I/O, and whose turn it is. */
export interface DueStep {
  /** Attempts with the same id never overlap. */
  id: string;
  step: string | number;
  /** Performs the step and stores its progress. */
  attempt(signal: AbortSignal): Promise<void>;
}

interface Run {
  step: DueStep["step"];
  abort: AbortController;
  isPausing: boolean;
}

/** Repeats steps while they are due, and aborts them once they are not, as after a cancellation. A slow one delays no other. */
export class Performer {
  readonly #dueIn: (context: ControllerContext) => DueStep[];
  readonly #runs = new Map<string, Run>();

  constructor(dueIn: (context: ControllerContext) => DueStep[]) {
    this.#dueIn = dueIn;
  }

  /** Whether an attempt is under way, even an aborted one. */
  isBusy(id: string): boolean {
    return this.#runs.get(id)?.isPausing === false;
  }

  /** A controller calls this in each of its runs. */
  reconcile(context: ControllerContext): void {
    const due = new Map(this.#dueIn(context).map((each) => [each.id, each]));
    for (const [id, { step, abort }] of this.#runs)
      if (due.get(id)?.step !== step) abort.abort(new CreelError("stopped", { what: "the operation" }));
    for (const each of due.values()) if (!this.#runs.has(each.id)) void this.#repeat(context, each);
  }

  async #repeat(context: ControllerContext, { id, step }: DueStep): Promise<void> {
    const run: Run = { step, abort: new AbortController(), isPausing: false };
    const signal = AbortSignal.any([context.signal, run.abort.signal]);
    const current = (): DueStep | undefined =>
      this.#dueIn(context).find((each) => each.id === id && each.step === step);
    this.#runs.set(id, run);
    for (let attempt = 1; !signal.aborted; attempt++) {
      let pause = backoff(PAUSE_MS.first, PAUSE_MS.longest, attempt, PAUSE_FACTOR);
      run.isPausing = false;
      try {
        await current()?.attempt(signal);
        if (signal.aborted || !current()) break;
      } catch (error) {
        if (signal.aborted) break;
        context.logger.warn(
          { operation: id, error: messageOf(error) },
          "could not go on with an operation; trying again",
        );
        pause = PAUSE_MS.afterError;
      }
      run.isPausing = true;
      context.wake();
      await sleep(context.clock, pause, signal);
    }
    this.#runs.delete(id);
    context.wake();
  }
}
