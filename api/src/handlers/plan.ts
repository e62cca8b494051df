import { invalid } from "@creel/shared";
import { PlanSchema } from "@creel/shared/api/plan";
import { callerOf } from "../access/access.ts";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import type { RecentLookups } from "../images/recent-lookups.ts";
import { toPlan } from "../map/plan.ts";
import { bodyOf } from "../schema/body.ts";
import { PlanningApi } from "../stacks/planning.ts";
import { jobHandlers } from "./jobs.ts";
import { networkHandlers } from "./networks.ts";
import { nodeHandlers } from "./nodes.ts";
import { serviceHandlers } from "./services.ts";

const MAX_REQUESTS = 1_000;
const readPlan = bodyOf(PlanSchema);

/** `POST /creel/plan`: what requests to this API would do to the cluster's services, computed on a copy of its state. */
export function planHandlers(rest: RestTable, context: ApiContext, lookups: RecentLookups): void {
  rest.add("POST /creel/plan", { access: "deploy:cluster", changes: false }, async (request) => {
    const { Requests } = readPlan(request.body);
    if (Requests.length > MAX_REQUESTS) {
      throw invalid(`a plan can have at most ${MAX_REQUESTS} requests, but this one has ${Requests.length}`);
    }
    const plan = await (await context.cluster.requireManager()).plan(async (cluster) => {
      const api = new PlanningApi(context, callerOf(request), cluster, [
        jobHandlers,
        networkHandlers,
        nodeHandlers,
        (planned, plannedContext) => serviceHandlers(planned, plannedContext, lookups),
      ]);
      try {
        for (const planned of Requests) await api.send(planned);
      } finally {
        await api.close();
      }
    });
    return toPlan(plan);
  });
}
