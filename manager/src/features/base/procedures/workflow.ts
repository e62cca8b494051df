// Executes procedures on the workflow runner: a loop runs the pure `advance` steps, and a controller the `perform` steps that
// do I/O.

import { isDeepStrictEqual } from "node:util";
import { type Millis, messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { write } from "@creel/shared/kind";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import type { RequestChecks } from "../../../control/proposal.ts";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { hasChangesOf, type StoreView } from "../../../state/store/mod.ts";
import { workflowLoop } from "../../../workflows/loop.ts";
import { StepExecutor } from "../../../workflows/step-executor.ts";
import { isDone, type Step, type Workflow } from "../../../workflows/workflow.ts";
import {
  type DataField,
  type DataOf,
  type ProcedureStep,
  type ProcedureType,
  type Progress,
  type Round,
  runningProcedures,
  type StepIo,
} from "./procedure.ts";

/** Polling is needed because timeouts and holds expire without a store change. */
const TICK_MS = 1_000;
const MAX_NOTES = 2_000;
const MAX_TEXT = 1_000;

/** The loop for the procedures of a type. `checks`: the features that may hold a step. */
export function procedureLoop<F extends DataField>(
  type: ProcedureType<F>,
  checks: readonly RequestChecks[],
): Loop {
  const workflow: Workflow<Round<DataOf<F>>, Progress<DataOf<F>>> = {
    rounds: (view, { now }) => turnsOf(type, view, now),
    stepsOf: (round) => stepsOf(type, round),
    cancel(round) {
      if (!round.procedure.cancelled || type.isObsolete?.(round)) return undefined;
      if (!type.onCancel) return { failure: "it was cancelled" };
      round.procedure = { ...round.procedure, cancelled: false, cancellable: false };
      return type.onCancel(round);
    },
    onError: (_, error) => ({ failure: messageOf(error) }),
    record: (round, progress) => ({
      actions: record(type, round, progress),
      wakeAt: round.procedure.stalled ? undefined : round.now + TICK_MS,
    }),
  };
  return workflowLoop(workflow, checks);
}

function turnsOf<F extends DataField>(
  { field, owns }: ProcedureType<F>,
  view: StoreView,
  now: Millis,
): Round<DataOf<F>>[] {
  return runningProcedures(view).flatMap((procedure) => {
    const data = procedure[field];
    return data && (owns?.(data) ?? true) ? [{ view, procedure, data, now }] : [];
  });
}

function stepsOf<F extends DataField>(
  type: ProcedureType<F>,
  round: Round<DataOf<F>>,
): Step<Round<DataOf<F>>, Progress<DataOf<F>>, StepIo>[] {
  const { step: name, stepSince } = round.procedure;
  const step = type.steps.find((each) => each.name === name);
  const isSkipped = stepSince === 0 && step?.applies?.(round.data) === false;
  if (isSkipped || type.isObsolete?.(round)) return [{ advance: () => ({}) }];
  if (!step) return [{ advance: () => ({ waiting: `waiting for a leader that knows the step ${name}` }) }];
  return stepSince > 0 ? [step] : [{ advance: (_, checks) => begin(step, round, checks) }, step];
}

/** Marks the step as begun, unless a feature holds it. */
function begin<Data>(
  step: ProcedureStep<Data>,
  round: Round<Data>,
  checks: readonly RequestChecks[],
): Progress<Data> {
  const { view, procedure, now } = round;
  const holds = checks.flatMap((each) => each.holdStep?.(procedure, view, now) || []);
  const waiting = holds.find((hold) => typeof hold === "string");
  if (waiting) {
    round.procedure = { ...procedure, heldSince: procedure.heldSince ?? Math.round(now) };
    return { waiting };
  }
  const warnings = holds.flatMap((hold) => (typeof hold === "string" ? [] : hold.warning));
  const cancellable = procedure.cancellable && !step.irreversible;
  round.procedure = { ...procedure, stepSince: now, cancellable, notes: notesAfter(procedure, { warnings }) };
  // An irreversible step runs only after `cancellable: false` is committed.
  return "perform" in step || cancellable !== procedure.cancellable ? { waiting: "" } : {};
}

const SUCCEEDED = { state: "succeeded", step: "", message: "", stalled: false } as const;
const clipped = (text: string): string => text.slice(0, MAX_TEXT).toWellFormed();

function notesAfter(
  procedure: Procedure,
  { notes = [], warnings = [] }: Progress<unknown>,
): Procedure["notes"] {
  const known = new Set(procedure.notes.map(({ text }) => text));
  const added = [
    ...notes.map((text) => ({ text: clipped(text), warning: false })),
    ...warnings.map((text) => ({ text: clipped(text), warning: true })),
  ].filter(({ text }) => !known.has(text));
  return [...procedure.notes, ...added].slice(0, MAX_NOTES);
}

/** The actions that store the result of a round. */
function record<F extends DataField>(
  type: ProcedureType<F>,
  round: Round<DataOf<F>>,
  progress: Progress<DataOf<F>>,
): Action[] {
  const { view, procedure } = round;
  if (type.isObsolete?.(round))
    return [write([PROCEDURES.put({ ...procedure, ...SUCCEEDED }, procedure.meta?.version)])];
  const { waiting, failure, stalled = false, writes = [] } = progress;
  const data = { ...round.data, ...progress.data };
  const next: Procedure = {
    ...procedure,
    [type.field]: data,
    message: clipped(failure ?? waiting ?? ""),
    notes: notesAfter(procedure, progress),
    stalled,
  };
  if (failure !== undefined) next.state = "failed";
  else if (isDone(progress)) {
    const later = type.steps.slice(type.steps.findIndex(({ name }) => name === procedure.step) + 1);
    const following = later.find((step) => step.applies?.(data) ?? true);
    Object.assign(next, following ? { step: following.name, stepSince: 0, heldSince: undefined } : SUCCEEDED);
  }
  const all = [...writes, ...((failure !== undefined && type.cleanUp?.({ ...round, data })) || [])];
  if (all.length === 0 && isDeepStrictEqual(next, view.of(PROCEDURES).get(procedure.id))) return [];
  return [write([PROCEDURES.put(next, procedure.meta?.version), ...all])];
}

/** Runs the I/O steps of the procedures of a type. */
export function procedureController<F extends DataField>(
  type: ProcedureType<F>,
  { peers, control, raft }: Omit<StepIo, "signal" | "clock">,
): Controller {
  const executor = new StepExecutor(({ view, clock, propose, logger }) =>
    turnsOf(type, view(), clock.now()).flatMap((round) => {
      const { id, step: name, cancelled } = round.procedure;
      const [step] = stepsOf(type, round);
      if (cancelled || !step || !("perform" in step)) return [];
      const attempt = async (signal: AbortSignal): Promise<void> => {
        const progress = await step
          .perform(round, { peers, control, raft, signal, clock })
          .catch((error: unknown): Progress<DataOf<F>> => ({ waiting: messageOf(error) }));
        await propose([...record(type, round, progress), ...(progress.actions ?? [])]).catch(
          (error: unknown) => logger.debug({ id, step: name, error: messageOf(error) }, "repeating a step"),
        );
      };
      // The id includes the step, so that a rollback step does not wait for the cancelled step.
      return { id: `${id} ${name}`, step: name, attempt };
    }),
  );
  return {
    concerns: (changes) => hasChangesOf(changes, PROCEDURES),
    run: async (context) => void executor.reconcile(context),
  };
}
