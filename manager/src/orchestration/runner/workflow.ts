// The leader's long operations: procedures, deployments and operations on volumes. Each has its own stored record, and describes
// to the runner how that maps to steps.
import type { CreelError, Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { RequestChecks } from "../../control/proposal.ts";
import type { StoreView } from "../../state/store/mod.ts";
import type { LoopContext, LoopResult } from "../loops/loop.ts";

/** The result of a step's turn. With none of these fields, the step is done. */
export interface StepProgress {
  /** What the step waits for; empty if the record says it otherwise. It gets another turn. */
  waiting?: string;
  /** It gets another turn at this time, if the store does not change before. */
  wakeAt?: Millis;
  /** The store may refuse them, so the step gets another turn to see their effect. */
  actions?: Action[];
  /** Ends the operation. */
  failure?: string;
}

/** Whether the next step may begin. */
export function isDone({ waiting, wakeAt, actions = [], failure }: StepProgress): boolean {
  return waiting === undefined && wakeAt === undefined && actions.length === 0 && failure === undefined;
}

/** One step. It must be safe to repeat: a new leader resumes with it. A `Turn` is an operation with the state of the cluster. */
export type Step<Turn, Progress = StepProgress, Io = never> =
  | {
      /** Needs only the store, and runs in a round of the loops. */
      advance(turn: Turn, checks: readonly RequestChecks[]): Progress;
    }
  | {
      /** Waits for I/O, and runs in a `Performer`. */
      perform(turn: Turn, io: Io): Promise<Progress>;
    };

/** One kind of long operation. */
export interface Workflow<Turn, Progress extends StepProgress = StepProgress> {
  /** The operations that have not ended. */
  turns(view: StoreView, context: LoopContext): Turn[];
  /** Where an operation resumes. These steps run in one round, up to the first that is not done. */
  stepsOf(turn: Turn): readonly Step<Turn, Progress>[];
  /** Takes the place of the steps if the record asks for a cancellation. */
  cancel?(turn: Turn): Progress | undefined;
  /** For a step that throws a `CreelError`. Without this, the loop fails and is retried. */
  onError?(turn: Turn, error: CreelError): Progress;
  /** Stores the progress in the record. */
  record(turn: Turn, progress: Progress): LoopResult;
}
