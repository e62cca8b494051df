import { CreelError, invalid } from "@creel/shared";
import type { StartRebalance } from "@creel/shared/gen/cluster/v1/control.ts";
import { planMoves } from "../orchestration/scheduler/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";

const MAX_MOVES = 10_000;

/** Selects the tasks to move; the rebalance loop moves them. */
export function startRebalance({ max, dryRun }: StartRebalance, { view, clock }: RequestContext): Proposal {
  if (!(max >= 1 && max <= MAX_MOVES)) {
    throw invalid(`max, the number of tasks to move, must be between 1 and ${MAX_MOVES}`);
  }
  const cluster = view.cluster();
  if (!dryRun && cluster.rebalance) {
    throw new CreelError("rebalance_under_way", { moves: cluster.rebalance.moves.length });
  }
  const now = clock.now();
  const moves = planMoves(view, max, now);
  const rebalance = { moves, startedAt: now };
  const start = !dryRun && moves.length > 0;
  return {
    actions: start ? [{ kind: { $case: "setRebalance", value: { rebalance } } }] : [],
    id: cluster.id,
    warnings: [],
    moves,
  };
}
