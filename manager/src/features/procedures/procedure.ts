// A procedure is a stored list of steps that the leader runs. It survives its client and a change of leader.

import { CreelError, type Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { PROCEDURES, procedureNumber } from "@creel/shared/kinds/procedures";
import type { ManagerParts } from "../../feature.ts";
import type { Step, StepProgress } from "../../orchestration/runner/workflow.ts";
import type { StoreView } from "../../state/store/mod.ts";

const MAX_RUNNING = 1_000;

/** What a step works with. `Data` is the part of the procedure that belongs to its kind. */
export interface Turn<Data> {
  view: StoreView;
  procedure: Procedure;
  data: Data;
  now: Millis;
}

/** The result of one turn, with what a procedure can record. */
export interface Progress<Data> extends StepProgress {
  /** It waits for nodes that are down, which may take days. */
  stalled?: boolean;
  /** Stored together with the procedure, or not at all. */
  writes?: ObjectWrite[];
  data?: Partial<Data>;
  /** For the user. Each text is recorded once. */
  notes?: string[];
  warnings?: string[];
}

/** What a step that waits for I/O may use. */
export type StepIo = Pick<ManagerParts, "peers" | "control" | "clock"> & {
  raft: Pick<ManagerParts["raft"], "status">;
  signal: AbortSignal;
};

/** One step of a procedure. */
export type ProcedureStep<Data> = {
  /** It is stored, and other features hold the step by it. */
  name: string;
  /** Absent: always. */
  applies?(data: Data): boolean;
  /** From this step on, the procedure cannot be cancelled. */
  irreversible?: true;
} & Step<Turn<Data>, Progress<Data>, StepIo>;

/** The fields of a procedure that hold the data of its kind. */
export type DataField = "removal" | "drain" | "migration";
/** The type of such a field. */
export type DataOf<Field extends DataField> = NonNullable<Procedure[Field]>;

/** How the procedures that have `field` are run. */
export interface ProcedureType<Field extends DataField> {
  field: Field;
  /** Tells types with the same field apart. */
  owns?(data: DataOf<Field>): boolean;
  steps: readonly ProcedureStep<DataOf<Field>>[];
  /** Whether its goal was reached in another way. It then succeeds without further steps. */
  isObsolete?(turn: Turn<DataOf<Field>>): boolean;
  /** Ends the current step instead of the procedure, whose later steps then undo its work. */
  onCancel?(turn: Turn<DataOf<Field>>): Progress<DataOf<Field>>;
  /** What to store when it fails or is cancelled. */
  cleanUp?(turn: Turn<DataOf<Field>>): ObjectWrite[];
}

/** The procedures that have not ended. */
export function runningProcedures(view: StoreView): Procedure[] {
  return view
    .of(PROCEDURES)
    .list()
    .filter(({ state }) => state === "running");
}

/** A procedure with the next number, at its first step. Store it as `ABSENT`. */
export function newProcedure<Field extends DataField>(
  view: StoreView,
  { steps }: ProcedureType<Field>,
  fields: Pick<Procedure, "kind" | "subject" | "cancellable" | Field>,
): Procedure {
  if (runningProcedures(view).length >= MAX_RUNNING) throw new CreelError("queue_full");
  const last = view
    .of(PROCEDURES)
    .list()
    .reduce((highest, each) => Math.max(highest, procedureNumber(each)), 0);
  const id = `${fields.kind}-${last + 1}`;
  return { ...Procedure.fromPartial({ id, state: "running", step: steps[0]?.name }), ...fields };
}
