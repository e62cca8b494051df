import { RebalanceSchema, type TaskMove } from "@creel/shared/api/tasks";
import type { Move } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromMillis } from "../http/time.ts";
import { bodyOf } from "../schema/body.ts";

const readRebalance = bodyOf(RebalanceSchema);

/** `POST /creel/rebalance` starts moving tasks to nodes with fewer tasks; `GET` lists the tasks yet to move. */
export function rebalanceHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.add("POST /creel/rebalance", "admin:cluster", async (request) => {
    const { Max, DryRun } = readRebalance(request.body);
    const before = await cluster.view();
    const value = { max: Max, dryRun: DryRun ?? false };
    const { moves } = await cluster.control({ kind: { $case: "rebalance", value } });
    return { Moves: toMoves(before, moves) };
  });

  rest.add("GET /creel/rebalance", "read:cluster", async () => {
    const view = await cluster.view({ linearizable: true });
    const { rebalance } = view.cluster();
    return {
      Moves: toMoves(view, rebalance?.moves ?? []),
      StartedAt: rebalance && fromMillis(rebalance.startedAt),
    };
  });
}

function toMoves(view: ClusterView, moves: Move[]): TaskMove[] {
  const node = (id: string) => ({ ID: id, Hostname: hostnameOf(view.node(id) ?? { id }) });
  return moves.map(({ taskId, fromNodeId, toNodeId }) => {
    const task = view.task(taskId);
    return {
      TaskID: taskId,
      ServiceID: task?.serviceId,
      Name: task ? `${task.serviceName}.${task.slot}` : taskId,
      From: node(fromNodeId),
      To: node(toNodeId),
    };
  });
}
