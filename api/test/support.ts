import { mkdtempSync, rmSync } from "node:fs";
import { request as httpRequest, type IncomingHttpHeaders } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Builder, createBuilder } from "@creel/builder";
import { CreelError, createLogger, systemClock } from "@creel/shared";
import { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import {
  type ApiContext,
  type ClusterBackend,
  createApi,
  type EngineBackend,
  EventHub,
  type Guard,
  type Identify,
  type MembershipBackend,
  type RestRoute,
} from "../src/mod.ts";

const STREAMS = new Set([
  "events",
  "load",
  "import",
  "save",
  "pull",
  "push",
  "readArchive",
  "writeArchive",
  "export",
  "wait",
  "begin",
]);

/** An engine that is unavailable: every call fails with the error of the daemon's client. */
export const unavailableEngine = new Proxy(
  {},
  {
    get: () =>
      new Proxy(
        {},
        {
          get: (_target, method) =>
            STREAMS.has(String(method))
              ? // biome-ignore lint/correctness/useYield: it ends before the first event
                async function* () {
                  throw new CreelError("engine_unavailable", { socket: "engine.sock" });
                }
              : async () => {
                  throw new CreelError("engine_unavailable", { socket: "engine.sock" });
                },
        },
      ),
  },
) as EngineBackend;

/** The backend of a node that is not in a cluster. */
export const noCluster: ClusterBackend = {
  local: () => ({
    state: "inactive",
    id: "",
    clusterId: "",
    addr: "",
    error: "",
    isManager: false,
    managers: () => [],
  }),
  view: () => Promise.reject(new CreelError("not_a_manager")),
  control: () => Promise.reject(new CreelError("not_a_manager")),
  findImages: async () => ({ found: [], silent: [] }),
  // biome-ignore lint/correctness/useYield: it ends before the first node
  async *distributeImage() {
    throw new CreelError("not_a_manager");
  },
  buildNode: () => {
    throw new CreelError("not_a_manager");
  },
  needs: () => ({ volumes: [], images: [] }),
  attachNetwork: () => Promise.reject(new CreelError("not_in_swarm")),
  requireManager: () => Promise.reject(new CreelError("not_a_manager")),
  onEvent: () => () => {},
};

const noMembership: MembershipBackend = {
  init: () => Promise.reject(new CreelError("unsupported", { message: "not here" })),
  join: () => Promise.reject(new CreelError("invalid_token")),
  backup: () => Promise.reject(new CreelError("not_a_manager")),
  restore: () => Promise.reject(new CreelError("unsupported", { message: "not here" })),
  unlock: () => Promise.reject(new CreelError("not_in_swarm")),
  setAddress: () => Promise.reject(new CreelError("not_in_swarm")),
  leave: () => Promise.reject(new CreelError("not_in_swarm")),
};

export interface Answer {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
  json: () => { message?: string } & Record<string, unknown>;
}

export interface TestApi {
  socket: string;
  restRoutes: readonly RestRoute[];
  events: EventHub;
  call(
    method: string,
    path: string,
    body?: string | Buffer,
    headers?: Record<string, string>,
  ): Promise<Answer>;
  close(graceMs?: number): Promise<void>;
}

/** What the API of a node needs. */
export function apiContext(engine: EngineBackend = unavailableEngine, cluster = noCluster): ApiContext {
  const logger = createLogger("fatal");
  const events = new EventHub(engine, cluster, systemClock, logger);
  const facts = {
    version: "0.0.0-test",
    commit: "",
    id: "test",
    labels: [],
    genericResources: { generic: {}, named: {} },
    debug: false,
  };
  const registry = () => RegistryOptions.fromPartial({});
  return {
    engine,
    builder: createBuilder({ engine, clock: systemClock, logger, registry }),
    cluster,
    membership: noMembership,
    audit: { add: () => {}, read: async () => ({ Entries: [], Warnings: [] }) },
    events,
    facts,
    metrics: { request: () => {}, render: async () => ({ contentType: "text/plain", text: "" }) },
    clock: systemClock,
    logger,
    hostname: () => "test",
    registry,
    warnings: () => [],
  };
}

/** Starts the API of a node on its own socket. By default the node is not in a cluster, and its engine is unavailable. */
export async function startApi(
  engine: EngineBackend = unavailableEngine,
  builder?: Builder,
  cluster = noCluster,
  {
    guards,
    identify,
    membership = noMembership,
  }: { guards?: Guard[]; identify?: Identify; membership?: MembershipBackend } = {},
): Promise<TestApi> {
  const dir = mkdtempSync(join(tmpdir(), "creel-api-"));
  const socket = join(dir, "api.sock");
  const context = apiContext(engine, cluster);
  const { events } = context;
  const api = await createApi({ ...context, builder: builder ?? context.builder, membership, guards });
  const server = api.server({ identify });
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  return {
    socket,
    restRoutes: api.restRoutes,
    events,
    call: (method, path, body, headers) => call(socket, method, path, body, headers),
    async close(graceMs) {
      await api.close(graceMs);
      await events.close();
      rmSync(dir, { recursive: true, force: true });
    },
  };
}

function call(
  socketPath: string,
  method: string,
  path: string,
  body?: string | Buffer,
  headers: Record<string, string> = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const request = httpRequest({ socketPath, method, path, headers, agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (part) => {
        text += part;
      });
      response.on("end", () =>
        resolve({
          status: response.statusCode!,
          headers: response.headers,
          text,
          json: () => JSON.parse(text),
        }),
      );
      response.on("error", reject);
    });
    request.on("error", reject);
    request.end(body);
  });
}
