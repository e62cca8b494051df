import type { CreelError, NonEmpty } from "@creel/shared";
import type { FastifyInstance, FastifyRequest, RouteOptions } from "fastify";
import { type Call, callerOf, checkCall, type Guard, type Identify, setCaller } from "../access/access.ts";
import { holdBody } from "./hand-over.ts";
import type { Query } from "./query.ts";
import { onceAnswered, toCreelError } from "./response.ts";
import type { RestEntry, RestTable } from "./rest-table.ts";

/** How the calls of one API are checked. */
export interface Checks {
  identify: Identify;
  guards: readonly Guard[];
  /** Whether the API is that of a plan. */
  planned: boolean;
}

/** The state of a request in progress. */
interface Served {
  entry: RestEntry;
  call?: Call;
  error?: CreelError;
}

const served = new WeakMap<FastifyRequest, Served>();

/** Registers the table's routes with Fastify, each behind the access check. */
export function serveRest(app: FastifyInstance, table: RestTable, checks: Checks): void {
  // Fastify only allows a wildcard at the end of a path, so routes with a `*name` share one Fastify route
  const groups = Map.groupBy(table.entries, ({ route }) => `${route.method} ${fastifyPath(route.path)}`);
  const { streamed = [], parsed = [] } = Object.groupBy(groups.values(), ([{ route }]) =>
    route.streamsBody ? "streamed" : "parsed",
  );
  for (const entries of parsed) app.route(fastifyRoute(entries, checks));
  app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser("*", (_request, payload, done) => done(null, payload));
    for (const entries of streamed) scope.route(fastifyRoute(entries, checks));
  });
  for (const cleanup of table.cleanups) app.addHook("onClose", async () => void (await cleanup()));
}

function fastifyRoute(entries: NonEmpty<RestEntry>, { identify, guards, planned }: Checks): RouteOptions {
  const { method, path } = entries[0].route;
  return {
    method,
    url: fastifyPath(path),
    async onRequest(request, reply) {
      const entry = path.includes("*") ? matchName(entries, request) : entries[0];
      if (!entry) {
        reply.callNotFound();
        return reply;
      }
      served.set(request, { entry });
      if (entry.route.streamsBody) holdBody(request.raw, reply.raw, request.originalUrl);
      setCaller(request.raw, await identify(request.raw));
    },
    async preHandler(request, reply) {
      const state = served.get(request)!;
      const { route } = state.entry;
      const call: Call = {
        id: request.id,
        caller: callerOf(request),
        route,
        url: request.originalUrl,
        params: request.params as Call["params"],
        query: request.query as Query,
        headers: request.headers,
        body: route.streamsBody ? undefined : request.body,
        planned,
      };
      state.call = call;
      onceAnswered(reply.raw, (status) => {
        for (const guard of guards) guard.finished?.(call, status, state.error);
      });
      await checkCall(guards, call);
    },
    handler(request, reply) {
      const fail = (error: unknown): never => {
        // Fastify leaves a hijacked response to its handler, so the client would wait for ever.
        if (reply.sent && !reply.raw.writableEnded) reply.raw.destroy();
        throw error;
      };
      try {
        const result = served.get(request)!.entry.handler(request, reply);
        return result instanceof Promise ? result.catch(fail) : result;
      } catch (error) {
        return fail(error);
      }
    },
    async preSerialization(request, { statusCode }, body: unknown) {
      const call = served.get(request)?.call;
      if (!call || statusCode >= 400) return body;
      for (const guard of guards) if (guard.response) body = await guard.response(call, body, statusCode);
      return body;
    },
    onError(request, _reply, error, done) {
      const state = served.get(request);
      if (state) state.error = toCreelError(error);
      done();
    },
  };
}

function fastifyPath(path: string): string {
  return path.replace(/\*.*/, "*");
}

/**
 * Finds the route whose suffix matches the request's path, and sets the `*name` parameter to the part before
 * it.
 */
function matchName(entries: RestEntry[], request: FastifyRequest): RestEntry | undefined {
  const rest = (request.params as Record<string, string>)["*"]!;
  for (const entry of entries) {
    const [, param = "", end = ""] = /\*(\w+)(.*)/.exec(entry.route.path)!;
    if (!rest.endsWith(end) || (rest === end && end !== "")) continue;
    request.params = { [param]: rest.slice(0, rest.length - end.length) };
    return entry;
  }
  return undefined;
}
