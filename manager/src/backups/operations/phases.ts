// The steps of each kind of operation, in their order, and what takes an operation from one to the next.
import { append, type Millis, messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { Step } from "@creel/shared/long-work";
import { ended, replacesData } from "../../locations/mod.ts";
import type { Loop } from "../../loops/loop.ts";
import type { StoreView } from "../../store/mod.ts";
import { awaitStart, type Next, stop, switchOver } from "../volume-holds.ts";
import { runAndRecord } from "./backups.ts";
import { fill, install, pass, release } from "./replacements.ts";
import type { Work } from "./work.ts";

/** The controller's resolves with what it changes of the operation; the last step ends the operation itself. */
type ControllerStep = Step<Operation, [Work], Promise<Partial<Operation>> | Promise<void>>;
/** Only a round of the loops knows that the scheduler has no assignment under way. */
type LoopStep = Step<Operation, [StoreView, Operation, Millis], Next>;
type PhaseStep = { phase: Phase } & ((ControllerStep & { by: "controller" }) | (LoopStep & { by: "loop" }));

const byController = (phase: Phase, text: string, run: ControllerStep["run"]): PhaseStep => ({
  phase,
  by: "controller",
  describe: () => [text],
  run,
});
const byLoop = (phase: Phase, text: string, run: LoopStep["run"]): PhaseStep => ({
  phase,
  by: "loop",
  describe: () => [text],
  run,
});

/** It lasts until the controller admits the operation. */
const WAIT = byLoop(Phase.PHASE_WAITING, "waiting for earlier operations", () => ({}));
const BACKUP = [WAIT, byController(Phase.PHASE_RUNNING, "begun", runAndRecord)];
const MOVE = [
  WAIT,
  byController(Phase.PHASE_RUNNING, "begun", fill),
  byLoop(Phase.PHASE_STOPPING, "stopping the tasks", stop),
  byController(Phase.PHASE_FINISHING, "copying the rest", (work) => pass(work, true)),
  byController(Phase.PHASE_INSTALLING, "switching over", install),
  byLoop(Phase.PHASE_SWITCHING, "switching over", switchOver),
  byLoop(Phase.PHASE_STARTING, "starting the tasks", awaitStart),
  byController(Phase.PHASE_RELEASING, "cleaning up", release),
];
const RESTORE = MOVE.filter(({ phase }) => phase !== Phase.PHASE_FINISHING);

/** The operation's current step and those after it; none once it has ended. */
export function stepsLeft({ kind, phase }: Operation): PhaseStep[] {
  return (kind === "move" ? MOVE : kind === "restore" ? RESTORE : BACKUP).filter(
    (step) => step.phase >= phase,
  );
}

function advanced(operation: Operation, change: Partial<Operation>, now: Millis): Operation {
  const phase = stepsLeft(operation)[1]?.phase ?? Phase.PHASE_SUCCEEDED;
  return { ...operation, ...change, phase, phaseSince: now, message: "" };
}

/** Runs the current step for the controller. A failure ends a move or a restore, which lets the tasks start again. */
export async function runStep(work: Work): Promise<void> {
  const [step, next] = stepsLeft(work.operation);
  const { clock } = work.context;
  try {
    const change = (step?.by === "controller" && (await step.run(work))) || {};
    if (next) await work.update((operation) => advanced(operation, change, clock.now()));
  } catch (error) {
    if (!replacesData(work.operation)) throw error;
    const { fromNodeId, toNodeId } = work.operation;
    const isUnsure = work.phase === Phase.PHASE_INSTALLING && fromNodeId === toNodeId;
    const state = isUnsure
      ? "the volume has either all of its former content, or all of the backup"
      : "the data is where it was";
    await work.update((operation) => ended(operation, false, `${messageOf(error)}; ${state}`, clock.now()));
  }
}

/** Runs the current steps that concern tasks. */
export const volumeHolds: Loop = (view, _changed, { now }) => {
  const actions: Action[] = [];
  let wakeAt: Millis | undefined;
  for (const operation of view.of(OPERATIONS).list()) {
    const [step] = stepsLeft(operation);
    if (step?.by !== "loop") continue;
    const { done, failure, ...next } = step.run(view, operation, now);
    append(actions, next.actions ?? []);
    const changed = failure ? ended(operation, false, failure, now) : done && advanced(operation, done, now);
    if (changed) actions.push(write([OPERATIONS.put(changed, operation.meta?.version)]));
    if (next.wakeAt !== undefined) wakeAt = Math.min(wakeAt ?? next.wakeAt, next.wakeAt);
  }
  return wakeAt === undefined ? { actions } : { actions, wakeAt };
};
