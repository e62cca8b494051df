// Starts stack removals, and rejects changes to a stack during its removal.
import { conflict } from "@creel/shared";
import { type Procedure, type RemoveStack, StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { stacksOf } from "@creel/shared/kinds/docker";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { recordOf } from "@creel/shared/kinds/stack-record";
import { refuseLosses, removalLosses } from "@creel/shared/losses";
import { withStoredDeclarations } from "@creel/shared/owners";
import { validStackName } from "@creel/shared/stack";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { rememberServices } from "../../../state/removed-services.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { checkTarget } from "../../base/environments/target.ts";
import { newProcedure, runningProcedures } from "../../base/procedures/procedure.ts";
import { objectsOf } from "./objects.ts";
import { REMOVAL } from "./steps.ts";

/** Starts removing a stack, and deletes its deployments. If a running removal covers the request, returns that instead. */
export function removeStack(request: RemoveStack, { view }: RequestContext): Proposal {
  const { stack, volumes, target } = request;
  checkTarget(view, validStackName(stack), target);
  refuseLosses(removalLosses(recordOf(view, stack), request));
  const earlier = removalsOf(view, stack);
  const same = earlier.find((each) => isBlocking(each) && (each.removal?.selection || !volumes));
  if (same) return { actions: [], id: same.id, warnings: [] };
  // the tasks of an earlier removal may still be stopping
  const { serviceIds, gracePeriod, hookFailed } = earlier.at(-1)?.removal ?? {};
  const selection = volumes && withStoredDeclarations(view, stack, volumes);
  const removal = StackRemoval.fromPartial({ selection, serviceIds, gracePeriod, hookFailed });
  const procedure = newProcedure(view, REMOVAL, {
    kind: "removal",
    subject: stack,
    cancellable: true,
    removal,
  });
  if (objectsOf(view, stack).length === 0)
    procedure.notes.push({ text: `Nothing found in stack: ${stack}`, warning: true });
  const returnsToDocker = runningProcedures(view).some(
    ({ migration, subject }) =>
      migration && stacksOf(subject, migration).some((each) => each.stack === stack),
  );
  const writes = [
    PROCEDURES.put(procedure, ABSENT),
    ...rememberServices(view, stack, !volumes && !returnsToDocker),
    ...deploymentsOf(view, stack).map(({ id }) => DEPLOYMENTS.remove(id)),
  ];
  return { actions: [write(writes)], id: procedure.id, warnings: [] };
}

/** The stack's removals under way. */
export function removalsOf(view: StoreView, stack: string | undefined): Procedure[] {
  return runningProcedures(view).filter(({ kind, subject }) => kind === "removal" && subject === stack);
}

/** Whether the removal would delete newly deployed objects. False if it is only waiting for old tasks. */
function isBlocking({ step, removal }: Procedure): boolean {
  return step === "objects" || removal?.selection !== undefined;
}

export function checkNotBeingRemoved(view: StoreView, stack: string | undefined): void {
  const { id, message } = removalsOf(view, stack).find(isBlocking) ?? {};
  if (id !== undefined)
    throw conflict(
      `stack ${stack} is being removed${message ? ` (${message})` : ""}: run creel operation wait ${id}, or creel operation cancel ${id}`,
    );
}
