import { invalid } from "@creel/shared";
import type { Verdicts } from "@creel/shared/api/verdicts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import type { ApiContext } from "../context.ts";
import { flag, integer, text, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, openStream, writeLine } from "../http/stream.ts";
import { toDeployment } from "../map/deployment.ts";

/**
 * The interval at which a line is repeated and confirmed with the leader, so that a partitioned manager does
 * not keep reporting from stale state.
 */
const CONFIRM_MS = 1_000;

/** Whether services have converged. */
export function verdictHandlers(rest: RestTable, { cluster, clock }: ApiContext): void {
  rest.add("GET /creel/verdicts", "read:service", async ({ query }, reply) => {
    const [stack, number] = [text(query, "stack"), integer(query, "deployment", 0)];
    const [since, timeoutMs] = [integer(query, "since", clock.now()), integer(query, "timeout", 0)];
    if (timeoutMs < 0) throw invalid("timeout must not be negative");
    const change = flag(query, "follow")
      ? { since, timeoutMs, isRollback: flag(query, "rollback") }
      : undefined;
    const request = { serviceIds: texts(query, "service"), stack, change };
    const { monitor } = await cluster.requireManager();
    await cluster.view({ linearizable: true });
    const response = openStream(reply, "application/json");
    let confirmedAt = clock.now();
    let before = "";
    try {
      for await (const Services of monitor.verdicts(request, disconnectSignal(response))) {
        const isDue = Math.abs(clock.now() - confirmedAt) >= CONFIRM_MS;
        const view = await cluster.view({ linearizable: isDue });
        if (isDue) confirmedAt = clock.now();
        const deployment = view.of(DEPLOYMENTS).get(`${stack}/${number}`);
        const line: Verdicts = {
          Services,
          Deployment: deployment && toDeployment(deployment, view),
          Since: since,
        };
        const json = JSON.stringify(line);
        if ((isDue || json !== before) && !(await writeLine(response, line))) break;
        if (!change) break;
        before = json;
      }
    } finally {
      response.end();
    }
  });
}
