import { Backoff, isCreelError, type Millis, type Timer } from "@creel/shared";
import type { ChangeSet } from "../../state/store/mod.ts";
import type { FailureTracker } from "../loops/isolation.ts";
import type { ControllerContext, NamedController } from "./controller.ts";

const MIN_RETRY_MS = 200;
const MAX_RETRY_MS = 30_000;

/**
 * Runs one controller until the context's signal aborts. A failed run is retried with backoff and affects no other controller.
 */
export class ControllerRunner {
  readonly #named: NamedController;
  readonly #context: ControllerContext;
  readonly #failures: FailureTracker;
  #timer: Timer | undefined;
  #state: "idle" | "running" | "rerun requested" | "backing off" = "idle";
  readonly #backoff = new Backoff(MIN_RETRY_MS, MAX_RETRY_MS);

  constructor(named: NamedController, context: Omit<ControllerContext, "wake">, failures: FailureTracker) {
    this.#named = named;
    const logger = context.logger.child({ controller: named.name });
    this.#context = { ...context, logger, wake: () => this.#wake() };
    this.#failures = failures;
    context.signal.addEventListener("abort", () => this.#timer?.cancel());
    this.#wake();
  }

  changed(changes: ChangeSet): void {
    try {
      if (changes.full || this.#named.controller.concerns(changes)) this.#wake();
    } catch (error) {
      this.#failures.add(this.#named.name, error, this.#context.clock.now());
    }
  }

  #wake(): void {
    if (this.#state === "running") this.#state = "rerun requested";
    else if (this.#state === "idle") this.#runAfter(0);
  }

  #runAfter(ms: number): void {
    this.#timer?.cancel();
    if (!this.#context.signal.aborted) this.#timer = this.#context.clock.after(ms, () => void this.#run());
  }

  async #run(): Promise<void> {
    const { name, controller } = this.#named;
    const { clock, signal } = this.#context;
    this.#state = "running";
    try {
      this.#succeeded(await controller.run(this.#context));
    } catch (error) {
      if (signal.aborted) return;
      const waitMs = this.#backoff.next();
      // a first version conflict is an ordinary race, and is not reported
      const raced = isCreelError(error, "out_of_sequence") && waitMs === MIN_RETRY_MS;
      if (!raced) this.#failures.add(name, error, clock.now());
      this.#state = "backing off";
      this.#runAfter(waitMs);
    }
  }

  #succeeded(wakeAt: Millis | undefined): void {
    const again = this.#state === "rerun requested";
    this.#state = "idle";
    this.#backoff.reset();
    this.#failures.remove(this.#named.name);
    if (again) this.#runAfter(0);
    else if (wakeAt !== undefined) this.#runAfter(Math.max(1, wakeAt - this.#context.clock.now()));
  }
}
