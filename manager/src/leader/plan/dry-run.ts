import { type Clock, type Millis, type Random, sleep } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Node, NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Features } from "../../feature.ts";
import { loopContext, type NamedLoop, runLoops } from "../../orchestration/loops/mod.ts";
import {
  type ChangeSet,
  fullChange,
  isEmpty,
  mergeChanges,
  noChange,
  type Refusal,
  type Store,
  type StoreView,
} from "../../state/store/mod.ts";
import { allLoops } from "../all-loops.ts";
import { simulatedReports } from "./simulated-agents.ts";

/** How far ahead delays of updates and restarts are simulated. */
const HORIZON_MS = 12 * 3_600_000;
const MAX_ROUNDS = 20_000;
/** Enough to stop, create, allocate and place the tasks of a lost node. */
const SETTLE_ROUNDS = 12;
/** Real time that one dry run may take. */
const MAX_WORK_MS = 8_000;
/** Limit on the tasks that a dry run starts: simulated nodes start any number at once, and each task slows later rounds. */
const MAX_STARTED = 10_000;
/** The dry run yields to the event loop this often. */
const MAX_SLICE_MS = 15;

export interface DryRunEnvironment {
  clock: Clock;
  random: Random;
  features: Features;
}

/**
 * Simulates the cluster on a fork of the store: with the production loops, simulated agents, and a clock that jumps to
 * the next event.
 */
export class DryRun {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #environment: DryRunEnvironment;
  readonly #loops: NamedLoop[];
  #now: Millis;
  #index: number;
  #pending: ChangeSet;

  constructor(store: Store, environment: DryRunEnvironment) {
    this.#store = store;
    this.#clock = environment.clock;
    this.#environment = environment;
    this.#loops = allLoops(environment.features, { isDryRun: true });
    const { index, time } = store.view();
    this.#index = index;
    this.#now = Math.max(time, environment.clock.now());
    this.#pending = fullChange(index, this.#now);
  }

  get view(): StoreView {
    return this.#store.view();
  }

  /** An independent simulation that starts from the current state. */
  fork(): DryRun {
    return new DryRun(this.#store.fork(), this.#environment);
  }

  apply(actions: Action[]): readonly Refusal[] {
    const changed = this.#store.apply({ time: this.#now, actions }, ++this.#index);
    this.#pending = mergeChanges(this.#pending, changed);
    return changed.refusals;
  }

  /** Runs the loops without advancing simulated time. */
  async settle(): Promise<void> {
    let rounds = 0;
    do await sleep(this.#clock, 0);
    while (this.runRound() === undefined && ++rounds < SETTLE_ROUNDS);
  }

  /** Marks the node as down, and settles. */
  async loseNode({ id: nodeId, status: before }: Node): Promise<void> {
    const status = {
      state: NodeState.NODE_STATE_DOWN,
      message: "lost",
      addr: before?.addr ?? "",
      since: this.#clock.now(),
    };
    this.apply([
      {
        kind: { $case: "setNodeStatus", value: { nodeId, status, description: undefined, dataPathAddr: "" } },
      },
    ]);
    await this.settle();
  }

  /** Runs until nothing changes any more; returns false if a limit was reached first. */
  async runToEnd(): Promise<boolean> {
    const deadline = this.#clock.now() + MAX_WORK_MS;
    const horizon = this.#now + HORIZON_MS;
    const started = () =>
      this.view.countInState(TaskState.TASK_STATE_RUNNING) +
      this.view.countInState(TaskState.TASK_STATE_COMPLETE);
    const startedLimit = started() + MAX_STARTED;
    let sliceStart = this.#clock.now();
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const now = this.#clock.now();
      if (now >= deadline || started() > startedLimit) return false;
      if (now - sliceStart >= MAX_SLICE_MS) {
        await sleep(this.#clock, 0);
        sliceStart = this.#clock.now();
      }
      const wakeAt = this.runRound();
      if (wakeAt === undefined) continue;
      if (wakeAt > horizon) return true;
      this.#now = wakeAt;
      this.#pending = noChange(this.#index, this.#now);
    }
    return false;
  }

  /** One round of loops and agents. Returns undefined if there is more to do now, else the time of the next event. */
  runRound(): Millis | undefined {
    const changed = this.#pending;
    this.#pending = noChange(this.#index, this.#now);
    const context = loopContext(this.#now, this.#environment.random);
    const { actions, wakeAt } = runLoops(this.#loops, this.view, changed, context);
    if (actions.length > 0) this.apply(actions);
    const reports = simulatedReports(this.view, mergeChanges(changed, this.#pending), this.#now);
    if (reports.length > 0) this.apply(reports);
    if (!isEmpty(this.#pending)) return undefined;
    return Math.max(wakeAt ?? Number.POSITIVE_INFINITY, this.#now + 1);
  }
}
