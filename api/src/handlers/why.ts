import { invalid, type Why } from "@creel/shared";
import type { Explanation } from "@creel/shared/api/why";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromMillis } from "../http/time.ts";
import { findNode, findService, findTask } from "../map/find.ts";
import { whyEndpoint } from "./why-endpoint.ts";

/** Shorter than for other reads, since `why` is used during outages. */
const LEADER_WAIT_MS = 5_000;

/**
 * `GET /creel/why?service=NAME` (or `task`, `node`) explains the object's state, and `GET /creel/why?endpoint=NAME` where
 * connections to a name or address go.
 */
export function whyHandlers(rest: RestTable, { cluster, clock }: ApiContext): void {
  const finders: Record<Why["kind"], (view: ClusterView, name: string) => string> = {
    service: (view, name) => findService(view, name).id,
    task: (view, name) => (newestTask(view, name) ?? findTask(view, name)).id,
    node: (view, name) => findNode(view, name, cluster.local().id).id,
  };

  rest.add("GET /creel/why", "read:cluster", async ({ query }) => {
    const currentView = () => cluster.view({ linearizable: true, timeoutMs: LEADER_WAIT_MS });
    const endpoint = text(query, "endpoint");
    if (endpoint !== "") {
      const explained = await whyEndpoint(cluster, await currentView(), endpoint);
      return { ...explained, Now: fromMillis(clock.now()) };
    }
    const host = text(query, "route");
    if (host !== "") {
      await currentView();
      return toWhy({ ...(await (await cluster.requireManager()).features.sites.why(host)), kind: "route" });
    }
    const kinds = (Object.keys(finders) as Why["kind"][]).filter((kind) => text(query, kind) !== "");
    const [kind] = kinds;
    if (kind === undefined || kinds.length > 1) {
      throw invalid(
        "exactly one service, task, node, route or endpoint must be given, as in GET /creel/why?service=NAME",
      );
    }
    const view = await currentView();
    return toWhy(await (await cluster.requireManager()).why(kind, finders[kind](view, text(query, kind))));
  });
}

/** The newest task of a slot (`web.3`) or, for global services, of a node (`web.node2`). */
function newestTask(view: ClusterView, name: string): Task | undefined {
  const [, serviceName, slotOrHost] = /^(.+)\.([^.]+)$/.exec(name) ?? [];
  const service = view.services().find(({ spec }) => spec?.name === serviceName);
  if (!service) return undefined;
  const matches = ({ slot, nodeId }: Task) =>
    (slot > 0 ? `${slot}` : view.node(nodeId)?.description?.hostname) === slotOrHost;
  return view
    .tasksOfService(service.id)
    .filter(matches)
    .reduce<Task | undefined>(
      (a, b) => (a && (a.meta?.createdAt ?? 0) > (b.meta?.createdAt ?? 0) ? a : b),
      undefined,
    );
}

function toWhy(why: Omit<Why, "kind"> & { kind: string }): Explanation {
  return {
    Kind: why.kind,
    ID: why.id,
    Name: why.name,
    Now: fromMillis(why.now),
    Summary: why.summary,
    Stuck: why.stuck || undefined,
    Causes: why.causes.map((cause) => ({
      Code: cause.code,
      At: cause.at === 0 ? undefined : fromMillis(cause.at),
      Until: cause.until === 0 ? undefined : fromMillis(cause.until),
      Text: cause.text,
      Tasks: cause.tasks.length === 0 ? undefined : cause.tasks,
      Count: cause.count || undefined,
      FailedTaskID: cause.failedTaskId,
    })),
  };
}
