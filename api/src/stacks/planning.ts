import { CreelError, invalid } from "@creel/shared";
import type { PlannedRequest } from "@creel/shared/api/plan";
import Fastify, { type FastifyInstance } from "fastify";
import type { Caller } from "../access/access.ts";
import type { EngineBackend, PlannedCluster } from "../backend/backend.ts";
import { override } from "../backend/override.ts";
import type { ApiContext } from "../context.ts";
import { FASTIFY_OPTIONS } from "../http/fastify-options.ts";
import { parseJsonBodies } from "../http/json-body.ts";
import { RestTable } from "../http/rest-table.ts";
import { serveRest } from "../http/serve-rest.ts";

/**
 * Runs requests through the regular handlers and access checks, but on a copy of the cluster, so that a plan
 * fails with the same errors.
 */
export class PlanningApi {
  readonly #app: FastifyInstance;
  #error: unknown;

  constructor(
    context: ApiContext,
    caller: Caller,
    planned: PlannedCluster,
    handlers: readonly ((table: RestTable, context: ApiContext) => void)[],
  ) {
    const app = Fastify({ ...FASTIFY_OPTIONS });
    parseJsonBodies(app);
    app.setErrorHandler((error, _request, reply) => {
      this.#error = error;
      return reply.code(500).send();
    });
    app.setNotFoundHandler(({ method, url }) => {
      throw new CreelError("not_plannable", { what: `${method} ${url.split("?")[0]}` });
    });
    const cluster = override(context.cluster, planned);
    const table = new RestTable();
    for (const register of handlers)
      register(table, { ...context, cluster, engine: readOnly(context.engine) });
    serveRest(app, table, { identify: () => caller, guards: context.guards ?? [], planned: true });
    this.#app = app;
  }

  /** Rejects with the route's error. */
  async send({ Method, Path, Query, Body }: PlannedRequest): Promise<void> {
    if (!Path.startsWith("/")) throw invalid("the Path of a request must begin with a slash");
    const request = {
      method: Method,
      url: Path,
      ...(Query && { query: Query }),
      ...(Body !== undefined && Body !== null && { payload: Body as object }),
    };
    const malformed = () => invalid(`the request ${Method} ${Path} is malformed`);
    // these failures occur before routing
    const { statusCode } = await this.#app.inject(request).catch(() => Promise.reject(malformed()));
    if (statusCode >= 400) throw this.#error ?? malformed();
  }

  async close(): Promise<void> {
    await this.#app.close();
  }
}

/** The engine, limited to listing networks, inspecting volumes and resolving images. */
function readOnly(engine: EngineBackend): EngineBackend {
  const refused = new Proxy(
    {},
    {
      get: (_, call) => () =>
        Promise.reject(new CreelError("not_plannable", { what: `${String(call)} on this node alone` })),
    },
  );
  const none = Object.fromEntries(Object.keys(engine).map((part) => [part, refused]));
  const networks = override(refused as EngineBackend["networks"], {
    list: (...args) => engine.networks.list(...args),
  });
  const images = override(refused as EngineBackend["images"], { resolve: engine.images.resolve });
  const volumes = override(refused as EngineBackend["volumes"], {
    inspect: (...args) => engine.volumes.inspect(...args),
  });
  return { ...(none as unknown as EngineBackend), networks, images, volumes };
}
