import { backoff, CreelError, messageOf, sleep } from "@creel/shared";
import type { ControllerContext } from "../orchestration/controllers/controller.ts";

const RETRY_MS = { first: 100, longest: 5_000, afterError: 10_000 };
const BACKOFF_FACTOR = 1.3;

/** An I/O step that is ready to run. */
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

/** Runs I/O steps concurrently. Retries each while it is due, and aborts it once it is not, as after a cancellation. */
export class StepExecutor {
  readonly #findDueSteps: (context: ControllerContext) => DueStep[];
  readonly #runs = new Map<string, Run>();

  constructor(findDueSteps: (context: ControllerContext) => DueStep[]) {
    this.#findDueSteps = findDueSteps;
  }

  /** Whether an attempt is in progress, even an aborted one. */
  isBusy(id: string): boolean {
    return this.#runs.get(id)?.isPausing === false;
  }

  /** A controller calls this in each of its runs. */
  reconcile(context: ControllerContext): void {
    const due = new Map(this.#findDueSteps(context).map((each) => [each.id, each]));
    for (const [id, { step, abort }] of this.#runs)
      if (due.get(id)?.step !== step) abort.abort(new CreelError("stopped", { what: "the operation" }));
    for (const each of due.values()) if (!this.#runs.has(each.id)) void this.#repeat(context, each);
  }

  async #repeat(context: ControllerContext, { id, step }: DueStep): Promise<void> {
    const run: Run = { step, abort: new AbortController(), isPausing: false };
    const signal = AbortSignal.any([context.signal, run.abort.signal]);
    const current = (): DueStep | undefined =>
      this.#findDueSteps(context).find((each) => each.id === id && each.step === step);
    this.#runs.set(id, run);
    for (let attempt = 1; !signal.aborted; attempt++) {
      let pause = backoff(RETRY_MS.first, RETRY_MS.longest, attempt, BACKOFF_FACTOR);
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
        pause = RETRY_MS.afterError;
      }
      run.isPausing = true;
      context.wake();
      await sleep(context.clock, pause, signal);
    }
    this.#runs.delete(id);
    context.wake();
  }
}
