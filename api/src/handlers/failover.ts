import type { ApiContext } from "../context.ts";
import { flag, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";

/** Automatic failover, and simulations of node failures. */
export function failoverHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.add("GET /creel/failover", "read:cluster", async () =>
    (await cluster.requireManager()).features.failover.list(),
  );

  rest.add("POST /creel/failover/acknowledge", "admin:cluster", async ({ query }) => ({
    Services: await (await cluster.requireManager()).features.failover.acknowledge(text(query, "service")),
  }));

  rest.add("POST /creel/failover/promote", "admin:cluster", async ({ query }) =>
    (await cluster.requireManager()).features.failover.promote(
      text(query, "name"),
      flag(query, "acceptLoss"),
    ),
  );

  rest.add("GET /creel/plan/failures", "read:cluster", async ({ query }) => {
    const node = text(query, "node");
    const { features } = await cluster.requireManager();
    return await features.whatIf.nodeFailures(
      node ? findNode(await cluster.view({ linearizable: true }), node, cluster.local().id).id : undefined,
    );
  });
}
