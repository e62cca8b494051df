import {
  type Clock,
  CreelError,
  isCreelError,
  type Logger,
  messageOf,
  sleep,
  type Timer,
} from "@creel/shared";
import type { CoreContext } from "../cluster/context.ts";
import type { ControllerContext, NamedController } from "../orchestration/controllers/controller.ts";
import { ControllerRunner } from "../orchestration/controllers/runner.ts";
import { FailureTracker, isolateLoops } from "../orchestration/loops/isolation.ts";
import { loopContext, type NamedLoop, runLoops } from "../orchestration/loops/mod.ts";
import { splitIntoEntries } from "../state/replica/batcher.ts";
import type { Replica } from "../state/replica/replica.ts";
import { type ChangeSet, fullChange, mergeChanges, noChange } from "../state/store/mod.ts";
import type { Serializer } from "./serializer.ts";

/** Delay after a round whose proposals failed. */
const RETRY_MS = 200;

export interface OrchestratorOptions
  extends Pick<CoreContext, "replica" | "peers" | "clock" | "random" | "logger"> {
  serializer: Serializer;
  createLoops(): NamedLoop[];
  createControllers(): NamedController[];
  /** While this is true, the loops do not run. */
  hasClockJumped(): boolean;
}

/**
 * Runs the loops and controllers while this manager leads. Each round handles the changes since the last one, then proposes the
 * actions of the loops. Without changes, the next round is at the time that a loop requested.
 */
export class Orchestrator {
  readonly #options: OrchestratorOptions;
  readonly #replica: Replica;
  readonly #clock: Clock;
  readonly #log: Logger;
  #loops: NamedLoop[] = [];
  #controllers: ControllerRunner[] = [];
  /** Set while this manager leads. Each start and stop aborts it, so that a round from before ends without effect. */
  #leadership: AbortController | undefined;
  #running = false;
  /** Whether the last round's proposals may still be committed: they are in flight, or have timed out. */
  #needsBarrier = false;
  #pending: ChangeSet | undefined;
  #timer: Timer | undefined;

  constructor(options: OrchestratorOptions) {
    this.#options = options;
    this.#replica = options.replica;
    this.#clock = options.clock;
    this.#log = options.logger.child({ part: "orchestrator" });
  }

  /** Starts when this manager becomes the leader. The first round covers the whole state. */
  start(): void {
    this.stop();
    this.#running = false;
    this.#leadership = new AbortController();
    const failures = new FailureTracker(this.#log, () => this.#requestRound());
    const context = this.#controllerContext(this.#leadership.signal);
    this.#loops = isolateLoops(() => this.#options.createLoops(), failures);
    this.#controllers = this.#options
      .createControllers()
      .map((controller) => new ControllerRunner(controller, context, failures));
    const { index, time } = this.#replica.view();
    this.#addChanges(fullChange(index, time));
  }

  /** Stops when this manager loses leadership. */
  stop(): void {
    this.#leadership?.abort();
    this.#leadership = undefined;
    this.#controllers = [];
    this.#pending = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Schedules a round for the changes of an entry. */
  changed(changes: ChangeSet): void {
    for (const controller of this.#controllers) controller.changed(changes);
    this.#addChanges(changes);
  }

  #controllerContext(signal: AbortSignal): Omit<ControllerContext, "wake"> {
    const { replica, peers, clock, random } = this.#options;
    return {
      view: () => replica.view(),
      async propose(actions) {
        if (signal.aborted) throw new CreelError("no_leader");
        if (actions.length > 0) await replica.commit(actions);
      },
      signal,
      peers,
      clock,
      random,
      logger: this.#log,
    };
  }

  #addChanges(changes: ChangeSet): void {
    if (!this.#leadership) return;
    this.#pending = this.#pending ? mergeChanges(this.#pending, changes) : changes;
    if (this.#running) return;
    this.#running = true;
    const { signal } = this.#leadership;
    this.#clock.after(0, () => void this.#runRounds(signal));
  }

  async #runRounds(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#pending) {
      if (this.#needsBarrier) {
        await this.#barrier(signal);
        continue;
      }
      const succeeded = await this.#options.serializer.round(() => this.#runRound(signal));
      if (signal.aborted) return;
      if (succeeded) continue;
      await sleep(this.#clock, RETRY_MS);
      if (signal.aborted) return;
      const { index, time } = this.#replica.view();
      this.#pending = fullChange(index, time);
    }
    if (!signal.aborted) this.#running = false;
  }

  /** Commits an empty entry. Earlier proposals are then applied or lost for good, so the next round does not repeat them. */
  async #barrier(signal: AbortSignal): Promise<void> {
    try {
      await this.#replica.propose([]);
      if (!signal.aborted) this.#needsBarrier = false;
    } catch (error) {
      this.#log.warn({ error: messageOf(error) }, "cannot commit a barrier entry; retrying");
      await sleep(this.#clock, RETRY_MS);
    }
  }

  /** Returns false if a proposal failed; the next round must then cover the whole state. */
  async #runRound(signal: AbortSignal): Promise<boolean> {
    const changes = this.#pending;
    if (signal.aborted || !changes) return true;
    this.#pending = undefined;
    if (this.#options.hasClockJumped()) return false;
    this.#timer?.cancel();
    this.#timer = undefined;
    try {
      const now = this.#clock.now();
      const context = loopContext(now, this.#options.random);
      const { actions, wakeAt } = runLoops(this.#loops, this.#replica.view(), changes, context);
      if (wakeAt !== undefined) {
        this.#timer = this.#clock.after(Math.max(1, wakeAt - now), () => this.#requestRound());
      }
      this.#needsBarrier = actions.length > 0;
      const results = await Promise.allSettled(
        splitIntoEntries(actions).map((entry) => this.#replica.propose(entry)),
      );
      const errors = results.flatMap((result): unknown[] =>
        result.status === "rejected" ? [result.reason] : [],
      );
      if (!signal.aborted) this.#needsBarrier = errors.some((error) => isCreelError(error, "timeout"));
      if (errors.length > 0) throw errors[0];
      return true;
    } catch (error) {
      this.#log.warn({ error: messageOf(error) }, "cannot propose the actions of the loops; retrying");
      return false;
    }
  }

  #requestRound(): void {
    const { index } = this.#replica.view();
    this.#addChanges(noChange(index, this.#clock.now()));
  }
}
