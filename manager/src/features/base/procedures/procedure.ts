// A procedure is a stored list of steps that the leader runs. It survives its client and a change of leader.

import { CreelError, type Millis, maxOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { PROCEDURES, procedureNumber } from "@creel/shared/kinds/procedures";
import type { ManagerContext } from "../../../feature.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import type { Step, StepProgress } from "../../../workflows/workflow.ts";

const MAX_RUNNING = 1_000;

/** The input of one evaluation of a step. `Data` is the procedure's kind-specific state. */
export interface Round<Data> {
  view: StoreView;
  procedure: Procedure;
  data: Data;
  now: Millis;
}

/** The result of one evaluation of a step. */
export interface Progress<Data> extends StepProgress {
  /** The step is waiting for nodes that are down, which may take days. */
  stalled?: boolean;
  /** Committed atomically with the procedure. */
  writes?: ObjectWrite[];
  data?: Partial<Data>;
  /** For the user. Each text is recorded once. */
  notes?: string[];
  warnings?: string[];
}

/** The dependencies of a step that performs I/O. */
export type StepIo = Pick<ManagerContext, "peers" | "control" | "clock"> & {
  raft: Pick<ManagerContext["raft"], "status">;
  signal: AbortSignal;
};

export type ProcedureStep<Data> = {
  /** Persisted in the procedure. Other features refer to it to hold the step. */
  name: string;
  /** Defaults to true. */
  applies?(data: Data): boolean;
  /** From this step on, the procedure cannot be cancelled. */
  irreversible?: true;
} & Step<Round<Data>, Progress<Data>, StepIo>;

/** The fields of a procedure that hold the data of its kind. */
export type DataField = "removal" | "drain" | "migration";
export type DataOf<Field extends DataField> = NonNullable<Procedure[Field]>;

/** The definition of a kind of procedure, whose data is stored in `field`. */
export interface ProcedureType<Field extends DataField> {
  field: Field;
  /** Distinguishes types that share a field. */
  owns?(data: DataOf<Field>): boolean;
  steps: readonly ProcedureStep<DataOf<Field>>[];
  /** Whether its goal was reached in another way. It then succeeds without further steps. */
  isObsolete?(round: Round<DataOf<Field>>): boolean;
  /** Handles a cancellation by finishing only the current step, so that later steps can roll back. */
  onCancel?(round: Round<DataOf<Field>>): Progress<DataOf<Field>>;
  /** Additional writes when the procedure fails or is cancelled. */
  cleanUp?(round: Round<DataOf<Field>>): ObjectWrite[];
}

export function runningProcedures(view: StoreView): Procedure[] {
  return view.list(PROCEDURES).filter(({ state }) => state === "running");
}

/** A procedure with the next id, at its first step. Store it with the expected version `ABSENT`, so that id collisions fail. */
export function newProcedure<Field extends DataField>(
  view: StoreView,
  { steps }: ProcedureType<Field>,
  fields: Pick<Procedure, "kind" | "subject" | "cancellable" | Field>,
): Procedure {
  if (runningProcedures(view).length >= MAX_RUNNING) throw new CreelError("queue_full");
  const last = maxOf(view.list(PROCEDURES).map(procedureNumber), 0);
  const id = `${fields.kind}-${last + 1}`;
  return { ...Procedure.fromPartial({ id, state: "running", step: steps[0]?.name }), ...fields };
}
