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

/** A step must be idempotent, since a new leader repeats it. `Round` is its input: one operation and the current cluster state. */
export type Step<Round, Progress = StepProgress, Io = never> =
  | {
      /** Needs only the store, and runs in a round of the loops. */
      advance(round: Round, checks: readonly RequestChecks[]): Progress;
    }
  | {
      /** Waits for I/O, and runs in a `StepExecutor`. */
      perform(round: Round, io: Io): Promise<Progress>;
    };

/** One kind of long operation. */
export interface Workflow<Round, Progress extends StepProgress = StepProgress> {
  /** One `Round` for each unfinished operation. */
  rounds(view: StoreView, context: LoopContext): Round[];
  /** The steps with which the operation resumes. They run in one round, up to the first that is not done. */
  stepsOf(round: Round): readonly Step<Round, Progress>[];
  /** Runs instead of the steps if the record requests a cancellation; otherwise returns undefined. */
  cancel?(round: Round): Progress | undefined;
  /** Handles a `CreelError` from a step. Without this hook, the loop fails and is retried. */
  onError?(round: Round, error: CreelError): Progress;
  /** Stores the progress in the record. */
  record(round: Round, progress: Progress): LoopResult;
}
