// Runs procedures. A loop begins every step and runs those that only need the store; a controller runs those that wait for I/O.
import { isDeepStrictEqual } from "node:util";
import { append, backoff, CreelError, type Millis, messageOf, sleep } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { write } from "@creel/shared/kind";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import type { RequestChecks } from "../control/proposal.ts";
import type { Controller, ControllerContext } from "../controllers/controller.ts";
import type { Loop } from "../loops/mod.ts";
import { changesOf, type StoreView } from "../store/mod.ts";
import {
  type DataField,
  type DataOf,
  type ProcedureType,
  type Progress,
  runningProcedures,
  type StepIo,
  type Turn,
} from "./procedure.ts";

/** Timeouts and holds end without a change in the store. */
const TICK_MS = 1_000;
const PAUSE_MS = { first: 100, longest: 5_000 };
const PAUSE_FACTOR = 1.3;
const MAX_NOTES = 2_000;
const MAX_TEXT = 1_000;

/** The loop for the procedures of a type. `checks`: the features that may hold a step. */
export function procedureLoop<F extends DataField>(
  type: ProcedureType<F>,
  checks: readonly RequestChecks[],
): Loop {
  return (view, _changed, { now }) => {
    const actions: Action[] = [];
    const turns = turnsOf(type, view, now);
    for (const turn of turns) append(actions, advance(type, turn, checks));
    return turns.some(({ procedure }) => !procedure.stalled)
      ? { actions, wakeAt: now + TICK_MS }
      : { actions };
  };
}

function turnsOf<F extends DataField>(
  { field, owns }: ProcedureType<F>,
  view: StoreView,
  now: Millis,
): Turn<DataOf<F>>[] {
  return runningProcedures(view).flatMap((procedure) => {
    const data = procedure[field];
    return data && (owns?.(data) ?? true) ? [{ view, procedure, data, now }] : [];
  });
}

function advance<F extends DataField>(
  type: ProcedureType<F>,
  turn: Turn<DataOf<F>>,
  checks: readonly RequestChecks[],
): Action[] {
  const { view, procedure, data, now } = turn;
  const step = type.steps.find(({ name }) => name === procedure.step);
  if (type.isObsolete?.(turn))
    return [write([PROCEDURES.put({ ...procedure, ...SUCCEEDED }, procedure.meta?.version)])];
  if (procedure.cancelled) {
    if (!type.onCancel) return record(type, turn, { failure: "it was cancelled" });
    return record(
      type,
      { ...turn, procedure: { ...procedure, cancelled: false, cancellable: false } },
      type.onCancel(turn),
    );
  }
  if (!step)
    return record(type, turn, { waiting: `waiting for a leader that knows the step ${procedure.step}` });
  let warnings: string[] = [];
  if (procedure.stepSince === 0) {
    if (step.applies?.(data) === false) return record(type, turn, {});
    const holds = checks.flatMap((each) => each.holdStep?.(procedure, view, now) || []);
    const waiting = holds.find((hold) => typeof hold === "string");
    const held = { ...procedure, heldSince: procedure.heldSince ?? Math.round(now) };
    if (waiting) return record(type, { ...turn, procedure: held }, { waiting });
    warnings = holds.flatMap((hold) => (typeof hold === "string" ? [] : hold.warning));
  }
  const cancellable = procedure.cancellable && !step.irreversible;
  const begun = { ...turn, procedure: { ...procedure, stepSince: procedure.stepSince || now, cancellable } };
  // an irreversible step acts only once the store has ruled out a cancellation
  if (!("advance" in step) || cancellable !== procedure.cancellable)
    return procedure.stepSince === 0 ? record(type, begun, { waiting: "", warnings }) : [];
  try {
    const progress = step.advance(begun, checks);
    return record(type, begun, { ...progress, warnings: [...warnings, ...(progress.warnings ?? [])] });
  } catch (error) {
    if (!(error instanceof CreelError)) throw error;
    return record(type, begun, { failure: messageOf(error) });
  }
}

const SUCCEEDED = { state: "succeeded", step: "", message: "", stalled: false } as const;
const clipped = (text: string): string => text.slice(0, MAX_TEXT).toWellFormed();

/** The actions that store the result of a turn. */
function record<F extends DataField>(
  type: ProcedureType<F>,
  turn: Turn<DataOf<F>>,
  progress: Progress<DataOf<F>>,
): Action[] {
  const { view, procedure } = turn;
  const {
    waiting,
    failure,
    stalled = false,
    actions = [],
    writes = [],
    notes = [],
    warnings = [],
  } = progress;
  const data = { ...turn.data, ...progress.data };
  const known = new Set(procedure.notes.map(({ text }) => text));
  const added = [
    ...notes.map((text) => ({ text: clipped(text), warning: false })),
    ...warnings.map((text) => ({ text: clipped(text), warning: true })),
  ].filter(({ text }) => !known.has(text));
  const next: Procedure = {
    ...procedure,
    [type.field]: data,
    message: clipped(failure ?? waiting ?? ""),
    notes: [...procedure.notes, ...added].slice(0, MAX_NOTES),
    stalled,
  };
  if (failure !== undefined) next.state = "failed";
  else if (waiting === undefined && actions.length === 0) {
    const later = type.steps.slice(type.steps.findIndex(({ name }) => name === procedure.step) + 1);
    const following = later.find((step) => step.applies?.(data) ?? true);
    Object.assign(next, following ? { step: following.name, stepSince: 0, heldSince: undefined } : SUCCEEDED);
  }
  const all = [...writes, ...((failure !== undefined && type.cleanUp?.({ ...turn, data })) || [])];
  if (all.length === 0 && isDeepStrictEqual(next, view.of(PROCEDURES).get(procedure.id))) return actions;
  return [write([PROCEDURES.put(next, procedure.meta?.version), ...all]), ...actions];
}

/** The controller for the procedures of a type. A slow one delays no other. */
export function procedureController<F extends DataField>(
  type: ProcedureType<F>,
  { peers, control, raft }: Omit<StepIo, "signal" | "clock">,
): Controller {
  const busy = new Map<string, AbortController>();

  function dueIn({ view, clock }: ControllerContext) {
    return turnsOf(type, view(), clock.now()).flatMap((turn) => {
      const { id, step: name, stepSince, cancelled } = turn.procedure;
      const step = type.steps.find((each) => each.name === name);
      const isDue = step && "perform" in step && stepSince > 0 && !cancelled && !type.isObsolete?.(turn);
      return isDue ? [{ key: `${id} ${name}`, turn, step }] : [];
    });
  }

  async function repeat(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
    const { clock, logger } = context;
    for (let attempt = 1; !signal.aborted; attempt++) {
      const due = dueIn(context).find((each) => each.key === key);
      if (!due) break;
      const progress = await due.step
        .perform(due.turn, { peers, control, raft, signal, clock })
        .catch((error: unknown) => ({ waiting: messageOf(error) }));
      await context
        .propose(record(type, due.turn, progress))
        .catch((error: unknown) => logger.debug({ step: key, error: messageOf(error) }, "repeating a step"));
      await sleep(clock, backoff(PAUSE_MS.first, PAUSE_MS.longest, attempt, PAUSE_FACTOR), signal);
    }
    busy.delete(key);
  }

  return {
    concerns: (changes) => changesOf(PROCEDURES, changes).length > 0,
    async run(context) {
      const due = dueIn(context).map(({ key }) => key);
      for (const [key, abort] of busy)
        if (!due.includes(key)) abort.abort(new CreelError("stopped", { what: "the step" }));
      for (const key of due.filter((each) => !busy.has(each))) {
        const abort = new AbortController();
        busy.set(key, abort);
        void repeat(context, key, AbortSignal.any([context.signal, abort.signal]));
      }
      return undefined;
    },
  };
}
