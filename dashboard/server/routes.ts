import { READ_CALLS } from "@creel/shared/api/dashboard";
import type { Service } from "@creel/shared/api/services";
import { followLog } from "@creel/shared/client/follow-log";
import { readAll } from "@creel/shared/streams";
import { applyAction, parseAction, planAction } from "./actions.ts";
import type { Backend } from "./backend.ts";

/** A dashboard request that has passed the origin and token checks. */
export interface PageRequest {
  /** Method and path. */
  route: string;
  query: URLSearchParams;
  body: unknown;
  signal: AbortSignal;
}

/** Routes a dashboard request. The page is limited to these routes, not the whole API. Returns undefined for an unknown route. */
export async function handlePageRequest(
  backend: Backend,
  { route, query, body, signal }: PageRequest,
): Promise<{ json: unknown } | { lines: AsyncIterable<unknown> } | undefined> {
  const { client } = backend;
  const text = (name: string) => query.get(name) ?? "";
  switch (route) {
    case "GET /api/watch":
      return { lines: backend.watch(signal) };
    case "GET /api/logs": {
      const times = { since: text("since"), until: text("until") };
      const wanted = { id: text("id"), service: text("service"), search: text("search"), ...times };
      return { lines: followLog(client, wanted, signal) };
    }
    case "POST /api/plan":
      return { json: await planAction(backend, parseAction(body)) };
    case "POST /api/apply":
      return { json: await applyAction(backend, parseAction(body)) };
  }
  const key = READ_CALLS.find((each) => each.replace(" ", " /api") === route);
  if (!key) return undefined;
  const response = await client.open(key, { query: Object.fromEntries(query), signal } as never);
  const json = JSON.parse((await readAll(response)).toString());
  return { json: key === "GET /services" && backend.hidesValues ? json.map(variableNames) : json };
}

/** Reduces a service's spec to the names of its environment variables, which is all that the page needs. */
function variableNames({ ID, Spec }: Service): object {
  const Env = Spec.TaskTemplate.ContainerSpec?.Env?.map((entry) => `${entry.split("=", 1)[0]}=<hidden>`);
  return { ID, Spec: { Name: Spec.Name, TaskTemplate: { ContainerSpec: { Env } } } };
}
