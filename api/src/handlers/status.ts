import { invalid } from "@creel/shared";
import { ALL_TASKS, HISTORY_MINUTES, MACHINE } from "@creel/shared/usage-series";
import { callerOf } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { integer, type Query, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, openStream, writeLine } from "../http/stream.ts";
import { findNode, findService } from "../map/find.ts";

/** Cluster status and resource usage. None of these routes needs a leader. */
export function statusHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const monitor = async () => (await cluster.requireManager()).monitor;

  rest.add("GET /creel/status", "read:cluster", async () => await (await monitor()).status());

  rest.add(
    "GET /creel/managers/unreachable",
    "admin:cluster",
    async () => await (await monitor()).unreachableManagers(),
  );

  rest.add("GET /creel/watch", "read:cluster", async (request, reply) => {
    const { monitor } = await cluster.requireManager();
    const { name, role, stacks } = callerOf(request);
    const response = openStream(reply, "application/json");
    let first: object | undefined = { Caller: { Name: name, Role: role, Stacks: stacks } };
    try {
      for await (const changes of monitor.watch(disconnectSignal(response))) {
        if (!(await writeLine(response, { ...first, ...changes }))) break;
        first = undefined;
      }
    } finally {
      response.end();
    }
  });

  rest.add("GET /creel/stats", "read:cluster", async ({ query }) => {
    const view = await cluster.view();
    const names = text(query, "services");
    const ids = names === "" ? [] : [...new Set(names.split(","))].map((name) => findService(view, name).id);
    return await (await monitor()).stats([...new Set(ids)]);
  });

  rest.add("GET /creel/stats/history", "read:cluster", async ({ query }) => {
    const minutes = integer(query, "minutes", 15);
    if (minutes < 1 || minutes > HISTORY_MINUTES)
      throw invalid(`minutes must be from 1 to ${HISTORY_MINUTES}`);
    const view = await cluster.view();
    const node = text(query, "node");
    const nodeId = node === "" ? "" : findNode(view, node, cluster.local().id).id;
    return await (await monitor()).history({ series: seriesOf(view, query), nodeId, minutes });
  });
}

function seriesOf(view: ClusterView, query: Query): string[] {
  const [service, stack] = [text(query, "service"), text(query, "stack")];
  if (service !== "") return [findService(view, service).id];
  if (stack === "") return [text(query, "node") === "" ? ALL_TASKS : MACHINE];
  const services = view.services().filter(({ spec }) => spec?.labels["com.docker.stack.namespace"] === stack);
  return services.map(({ id }) => id);
}
