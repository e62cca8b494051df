// The ordered phases of each kind of volume operation, and the transitions between them.

import { type Millis, messageOf } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { asFinishedOperation, isActive, replacesData } from "../../../state/locations/mod.ts";
import { isDone, type Step, type Workflow } from "../../../workflows/workflow.ts";
import { runAndRecord } from "./backups.ts";
import type { OperationContext } from "./context.ts";
import {
  completeReplacement,
  fillScratchVolumes,
  installScratchVolumes,
  runCopyPass,
} from "./move-and-restore.ts";
import { promote } from "./promotion.ts";
import {
  awaitStart,
  type OperationProgress,
  type OperationRound,
  stopVolumeTasks,
  switchOver,
} from "./volume-holds.ts";

type PhaseStep = { phase: Phase } & Step<OperationRound, OperationProgress, OperationContext>;

/** Wraps a step that runs on nodes. `run` returns its changes to the operation; the last step finishes the operation itself. */
const onNodes =
  (run: (work: OperationContext) => Promise<Partial<Operation>> | Promise<void>) =>
  async (_: OperationRound, work: OperationContext): Promise<OperationProgress> => ({
    data: (await run(work)) || {},
  });

/** It lasts until the controller admits the operation. */
const WAIT: PhaseStep = {
  phase: Phase.PHASE_WAITING,
  advance: () => ({ waiting: "" }),
};
const BACKUP: PhaseStep[] = [WAIT, { phase: Phase.PHASE_RUNNING, perform: onNodes(runAndRecord) }];
/** Tasks are stopped from a control loop, the only time at which the scheduler has no assignment in flight. */
const STOP: PhaseStep = { phase: Phase.PHASE_STOPPING, advance: stopVolumeTasks };
const MOVE: PhaseStep[] = [
  WAIT,
  { phase: Phase.PHASE_RUNNING, perform: onNodes(fillScratchVolumes) },
  STOP,
  {
    phase: Phase.PHASE_FINISHING,
    perform: onNodes((work) => runCopyPass(work, true)),
  },
  { phase: Phase.PHASE_INSTALLING, perform: onNodes(installScratchVolumes) },
  { phase: Phase.PHASE_SWITCHING, advance: switchOver },
  { phase: Phase.PHASE_STARTING, advance: awaitStart },
  { phase: Phase.PHASE_RELEASING, perform: onNodes(completeReplacement) },
];
const RESTORE = MOVE.filter(({ phase }) => phase !== Phase.PHASE_FINISHING);
/** The standby has most of the data already, so nothing is copied while the tasks run. */
const PROMOTION: PhaseStep[] = [
  WAIT,
  { phase: Phase.PHASE_RUNNING, advance: ({ now }) => ({ data: { stoppedAt: now } }) },
  STOP,
  { phase: Phase.PHASE_FINISHING, perform: onNodes(promote) },
  ...MOVE.filter(({ phase }) => phase > Phase.PHASE_FINISHING),
];

/** The operation's current step and those after it; none once it has ended. */
function stepsLeft({ kind, phase, lastCopy }: Operation): PhaseStep[] {
  const byKind: Record<string, PhaseStep[]> = { move: MOVE, restore: lastCopy ? PROMOTION : RESTORE };
  return (byKind[kind] ?? BACKUP).filter((step) => step.phase >= phase);
}

/** The operation after a step that is done or has failed. */
function advanced(operation: Operation, { failure, data }: OperationProgress, now: Millis): Operation {
  if (failure !== undefined) return asFinishedOperation(operation, false, failure, now);
  const phase = stepsLeft(operation)[1]?.phase ?? Phase.PHASE_SUCCEEDED;
  return { ...operation, ...data, phase, phaseSince: now, message: "" };
}

/** The workflow of volume operations. Cancelling marks the record as finished, and the executor then aborts the running step. */
export const VOLUME_OPERATIONS: Workflow<OperationRound, OperationProgress> = {
  rounds: (view, { now }) =>
    view
      .list(OPERATIONS)
      .filter(isActive)
      .map((operation) => ({ view, operation, now })),
  stepsOf: ({ operation }) => stepsLeft(operation).slice(0, 1),
  record({ operation, now }, progress) {
    if (progress.failure === undefined && !isDone(progress)) return { actions: [] };
    return {
      actions: [write([OPERATIONS.put(advanced(operation, progress, now), operation.meta?.version)])],
    };
  },
};

/** The current step, if it runs on nodes. A failure terminates a move or restore, so that its tasks can start again. */
export function stepOnNodes(operation: Operation): ((work: OperationContext) => Promise<void>) | undefined {
  const [step, next] = stepsLeft(operation);
  if (!step || !("perform" in step)) return undefined;
  return async (work) => {
    const { clock } = work.context;
    const record = (progress: OperationProgress): Promise<void> =>
      work.update((latest) => advanced(latest, progress, clock.now()));
    try {
      const progress = await step.perform({ view: work.view, operation, now: clock.now() }, work);
      if (next) await record(progress);
    } catch (error) {
      if (!replacesData(operation)) throw error;
      const isUnsure = step.phase === Phase.PHASE_INSTALLING && operation.fromNodeId === operation.toNodeId;
      const state = isUnsure
        ? "the volume has either all of its former content, or all of the backup"
        : "the data is unchanged";
      await record({ failure: `${messageOf(error)}; ${state}` });
    }
  };
}
