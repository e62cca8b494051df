// Runs a step that is written for one stack on all stacks of a migration.

import { stacksOf } from "@creel/shared/kinds/docker";
import { isDone } from "../../../../workflows/workflow.ts";
import type { StepIo } from "../../../base/procedures/procedure.ts";
import { type MigrationProgress, type MigrationRound, settleAllOrThrow, withPlans } from "./work.ts";

type Perform = (round: MigrationRound, io: StepIo) => Promise<MigrationProgress>;
type Advance = (round: MigrationRound) => MigrationProgress;
/** Whether the first stack waits for the second. It must have no cycles. */
type Order = (stack: MigrationRound, other: MigrationRound) => boolean;

/** For starting. */
export const dependenciesFirst: Order = ({ data }, { procedure }) =>
  Object.values(data.plan.needs).includes(procedure.subject);
/** For stopping. */
export const dependentsFirst: Order = (stack, other) => dependenciesFirst(other, stack);
const oneByOne: Order = (stack, other) => other.procedure.subject < stack.procedure.subject;

/** Splits the round into one per stack, as if each migrated alone. */
export function stackRounds(round: MigrationRound): MigrationRound[] {
  return stacksOf(round.procedure.subject, round.data).map(({ stack, plan, deploymentId }) => ({
    ...round,
    procedure: { ...round.procedure, subject: stack },
    data: { ...round.data, plan, deploymentId, connected: [] },
  }));
}

/** Stacks that do not wait for each other take the step at the same time. */
export function performEach(perform: Perform, waitsFor: Order = oneByOne): Perform {
  return async (round, io) => {
    const rounds = stackRounds(round);
    const started = new Map<MigrationRound, Promise<MigrationProgress>>();
    const start = (each: MigrationRound): Promise<MigrationProgress> => {
      const earlier = rounds.filter((other) => waitsFor(each, other));
      const result = started.get(each) ?? settleAllOrThrow(earlier.map(start)).then(() => perform(each, io));
      started.set(each, result);
      return result;
    };
    return merged(round, await settleAllOrThrow(rounds.map(start)));
  };
}

/** A finished stack's result is stored only when all stacks are done. Otherwise it would be stored again in every round. */
export function advanceEach(advance: Advance): Advance {
  return (round) => {
    const results = stackRounds(round).map(advance);
    return merged(round, results.every(isDone) ? results : results.map((each) => (isDone(each) ? {} : each)));
  };
}

function merged(round: MigrationRound, results: MigrationProgress[]): MigrationProgress {
  const waiting = results.find((each) => each.waiting !== undefined)?.waiting;
  const failure = results.flatMap((each) => each.failure ?? []).join("\n");
  const data = withPlans(round.data, (plan, i) => results[i]?.data?.plan ?? plan);
  return {
    ...(waiting !== undefined && { waiting }),
    ...(failure !== "" && { failure }),
    data: { ...results.reduce((all, each) => Object.assign(all, each.data), {}), ...data },
    actions: results.flatMap((each) => each.actions ?? []),
    writes: results.flatMap((each) => each.writes ?? []),
    notes: [...new Set(results.flatMap((each) => each.notes ?? []))],
    warnings: [...new Set(results.flatMap((each) => each.warnings ?? []))],
  };
}
