import { CreelError, conflict } from "@creel/shared";
import { write, writeIfAny } from "@creel/shared/kind";
import { PROCEDURES, procedureNumber } from "@creel/shared/kinds/procedures";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { ManagerFeature } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { hasChangesOf } from "../../../state/store/mod.ts";

const HISTORY = 50;

function cancelProcedure(id: string, { view }: RequestContext): Proposal {
  const procedure = view.of(PROCEDURES).get(id);
  if (!procedure) throw new CreelError("no_such_operation", { id });
  if (procedure.state !== "running") throw conflict(`operation ${id} has ended`);
  if (!procedure.cancellable)
    throw conflict(`operation ${id} can no longer be cancelled: wait for it to finish`);
  const put = PROCEDURES.put({ ...procedure, cancelled: true }, procedure.meta.version);
  return { actions: [write([put])], id, warnings: [] };
}

/** Prunes old finished procedures. The highest-numbered one is always retained, so that ids are never reused. */
const history: Loop = (view, changed) => {
  if (!hasChangesOf(changed, PROCEDURES)) return { actions: [] };
  const old = view
    .list(PROCEDURES)
    .sort((a, b) => procedureNumber(a) - procedureNumber(b))
    .slice(0, -1)
    .filter(({ state }) => state !== "running")
    .sort((a, b) => a.meta.version - b.meta.version)
    .slice(0, -HISTORY);
  return { actions: writeIfAny(old.map(({ id }) => PROCEDURES.remove(id))) };
};

/** Cancellation and history, shared by all kinds of procedures. */
export const procedures = {
  requests: { cancelProcedure: { propose: cancelProcedure, retries: true } },
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "procedure history", run: history }]),
  storedTimes: [{ kind: PROCEDURES, events: ["stepSince", "heldSince", "failingSince"] }],
} satisfies ManagerFeature;
