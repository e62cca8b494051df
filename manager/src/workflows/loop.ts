import { CreelError } from "@creel/shared";
import type { RequestChecks } from "../control/proposal.ts";
import { type Loop, mergeResults } from "../orchestration/loops/loop.ts";
import { isDone, type StepProgress, type Workflow } from "./workflow.ts";

/** A loop that advances each operation of a workflow as far as possible without I/O. */
export function workflowLoop<Round, Progress extends StepProgress>(
  workflow: Workflow<Round, Progress>,
  checks: readonly RequestChecks[] = [],
): Loop {
  /** Returns undefined on reaching an I/O step, which the `StepExecutor` runs. */
  function advance(round: Round): Progress | undefined {
    let progress: Progress | undefined;
    try {
      for (const step of workflow.stepsOf(round)) {
        progress = "advance" in step ? step.advance(round, checks) : undefined;
        if (!progress || !isDone(progress)) break;
      }
      return progress;
    } catch (error) {
      if (error instanceof CreelError && workflow.onError) return workflow.onError(round, error);
      throw error;
    }
  }

  return (view, _changed, context) => {
    const results = workflow.rounds(view, context).flatMap((round) => {
      const progress = workflow.cancel?.(round) ?? advance(round);
      return progress ? [workflow.record(round, progress), progress] : [];
    });
    return mergeResults(results);
  };
}
