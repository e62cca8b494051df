import { READ_CALLS } from "@creel/shared/api/dashboard";
import type { Service } from "@creel/shared/api/services";
import { readAll } from "@creel/shared/streams";
import { applyAction, parseAction, planAction } from "./actions.ts";
import type { Backend } from "./backend.ts";
import { logLines } from "./log.ts";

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
): Promise<{ json: unknown } | { lines: AsyncIterable<unknown>; log?: AsyncIterable<unknown> } | undefined> {
  const { client } = backend;
  const text = (name: string) => query.get(name) ?? "";
  switch (route) {
    case "GET /api/watch": {
      const lines = backend.watch(signal);
      if (!query.has("id")) return { lines };
      const times = { since: text("since"), until: text("until") };
      const search = { search: text("search"), isPattern: text("isPattern") === "true" };
      return {
        lines,
        log: logLines(client, { id: text("id"), service: text("service"), ...search, ...times }, signal),
      };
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
