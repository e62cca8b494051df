// The leader's long-running operations: procedures, deployments and volume operations. Each kind has its own stored record, and
// a `Workflow` that maps the record to steps.
import type { CreelError, Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { RequestChecks } from "../control/proposal.ts";
import type { LoopContext, LoopResult } from "../orchestration/loops/loop.ts";
import type { StoreView } from "../state/store/mod.ts";

/** The result of running a step once. If no field is set, the step is done. */
export interface StepProgress {
  /** Why the step is waiting; empty if the record already shows the reason. The step runs again. */
  waiting?: string;
  /** The step runs again at this time, or earlier if the store changes. */
  wakeAt?: Millis;
  /** The store may reject these actions, so the step runs again to verify their effect. */
  actions?: Action[];
  /** Fails the operation. */
  failure?: string;
}

/** Whether the next step may begin. */
export function isDone({ waiting, wakeAt, actions = [], failure }: StepProgress): boolean {
  return waiting === undefined && wakeAt === undefined && actions.length === 0 && failure === undefined;
}

/** A step must be idempotent, since a new leader repeats it. `Turn` is its input: one operation and the current cluster state. */
export type Step<Turn, Progress = StepProgress, Io = never> =
  | {
      /** Needs only the store, and runs in a round of the loops. */
      advance(turn: Turn, checks: readonly RequestChecks[]): Progress;
    }
  | {
      /** Waits for I/O, and runs in a `StepExecutor`. */
      perform(turn: Turn, io: Io): Promise<Progress>;
    };

/** One kind of long operation. */
export interface Workflow<Turn, Progress extends StepProgress = StepProgress> {
  /** One `Turn` for each unfinished operation. */
  turns(view: StoreView, context: LoopContext): Turn[];
  /** The steps with which the operation resumes. They run in one round, up to the first that is not done. */
  stepsOf(turn: Turn): readonly Step<Turn, Progress>[];
  /** Runs instead of the steps if the record requests a cancellation; otherwise returns undefined. */
  cancel?(turn: Turn): Progress | undefined;
  /** Handles a `CreelError` from a step. Without this hook, the loop fails and is retried. */
  onError?(turn: Turn, error: CreelError): Progress;
  /** Stores the progress in the record. */
  record(turn: Turn, progress: Progress): LoopResult;
}
