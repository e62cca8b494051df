import { CreelError } from "@creel/shared";
import type { RequestChecks } from "../control/proposal.ts";
import { type Loop, mergeResults } from "../orchestration/loops/loop.ts";
import { isDone, type StepProgress, type Workflow } from "./workflow.ts";

/** A loop that advances each operation of a workflow as far as possible without I/O. */
export function workflowLoop<Turn, Progress extends StepProgress>(
  workflow: Workflow<Turn, Progress>,
  checks: readonly RequestChecks[] = [],
): Loop {
  /** Returns undefined on reaching an I/O step, which the `StepExecutor` runs. */
  function advance(turn: Turn): Progress | undefined {
    let progress: Progress | undefined;
    try {
      for (const step of workflow.stepsOf(turn)) {
        progress = "advance" in step ? step.advance(turn, checks) : undefined;
        if (!progress || !isDone(progress)) break;
      }
      return progress;
    } catch (error) {
      if (error instanceof CreelError && workflow.onError) return workflow.onError(turn, error);
      throw error;
    }
  }

  return (view, _changed, context) => {
    const results = workflow.turns(view, context).flatMap((turn) => {
      const progress = workflow.cancel?.(turn) ?? advance(turn);
      return progress ? [workflow.record(turn, progress), progress] : [];
    });
    return mergeResults(results);
  };
}
