import { createServer, type IncomingMessage, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer, type ServerOptions as TlsOptions } from "node:https";
import { CreelError, messageOf } from "@creel/shared";
import Fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import { type Identify, LOCAL_ADMIN, type RestRoute } from "./access/access.ts";
import type { ApiContext } from "./context.ts";
import { registerHandlers } from "./handlers/mod.ts";
import { answerClientError } from "./http/client-error.ts";
import { FASTIFY_OPTIONS } from "./http/fastify-options.ts";
import { parseJsonBodies } from "./http/json-body.ts";
import { lingerOnClose } from "./http/request-body.ts";
import {
  errorText,
  newRequestId,
  onceAnswered,
  pathOf,
  recordRequest,
  serverHeaders,
  toCreelError,
} from "./http/response.ts";
import { RestTable } from "./http/rest-table.ts";
import { serveRest } from "./http/serve-rest.ts";
import { PendingResponses } from "./http/shutdown.ts";
import { Upgrades } from "./http/upgrade.ts";
import { checkVersion, versionOf } from "./http/version.ts";
import { adaptVersions } from "./versions/adapt-versions.ts";

const HEADERS_TIMEOUT_MS = 15_000;
/**
 * The same limit as dockerd's: `docker build` sends all registry credentials and build arguments in headers
 * and the URL.
 */
const MAX_HEADERS = 1 << 20;
/** How often Node looks for connections that exceed their time limit. */
const CHECK_INTERVAL_MS = 5_000;
const KEEP_ALIVE_TIMEOUT_MS = 90_000;
const TCP_KEEP_ALIVE_MS = 30_000;
const MAX_CONNECTIONS = 8192;
/** Longer than any name can be: such a name is "not found", as with Docker. */
const MAX_PARAM_LENGTH = 16 << 10;

/** The REST API of one node, to be served on any number of listeners. */
export interface Api {
  /** Every route with its required permission. */
  readonly restRoutes: readonly RestRoute[];
  /**
   * A server for one listener, not yet listening; with `tls` it serves HTTPS. Without `identify`, whoever can connect is an
   * administrator.
   */
  server(options?: { tls?: TlsOptions; identify?: Identify }): Server;
  /** Stops accepting requests, gives pending ones `graceMs` to complete, then ends all streams. */
  close(graceMs?: number): Promise<void>;
}

/** Creates the Docker Engine REST API for a node's engine and its cluster. */
export async function createApi(context: ApiContext): Promise<Api> {
  const app = Fastify({
    ...FASTIFY_OPTIONS,
    genReqId: newRequestId,
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: MAX_PARAM_LENGTH },
    // never listens: `server` creates one for each listener
    serverFactory: (handler) => createServer(handler),
  });
  parseJsonBodies(app);
  addHeaders(app, context);
  plainJsonType(app);
  addErrorHandlers(app, context);
  addRequestLog(app, context);
  adaptVersions(app);
  const table = new RestTable();
  registerHandlers(table, context);
  const identifiers = new WeakMap<IncomingMessage, Identify>();
  serveRest(app, table, {
    identify: (request) => identifiers.get(request)!(request),
    guards: context.guards ?? [],
    planned: false,
  });
  const upgrades = new Upgrades(context, table.entries);
  await app.ready();

  const servers = new Set<Server>();
  const pending = new PendingResponses();
  return {
    restRoutes: table.entries.map(({ route }) => route),
    server({ tls, identify = () => LOCAL_ADMIN } = {}) {
      const listener: RequestListener = (request, response) => {
        identifiers.set(request, identify);
        pending.add(response);
        lingerOnClose(request);
        correctContentType(request);
        app.routing(request, response);
      };
      const options = {
        headersTimeout: HEADERS_TIMEOUT_MS,
        maxHeaderSize: MAX_HEADERS,
        connectionsCheckingInterval: CHECK_INTERVAL_MS,
        requestTimeout: 0,
        keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS,
        // TCP probes detect clients that vanished, even while a stream to them is silent
        keepAlive: true,
        keepAliveInitialDelay: TCP_KEEP_ALIVE_MS,
        shouldUpgradeCallback: (request: IncomingMessage) => upgrades.accepts(request),
      };
      const server = tls
        ? createTlsServer({ ...tls, ...options }, listener)
        : createServer(options, listener);
      server.maxConnections = MAX_CONNECTIONS;
      server.on("clientError", answerClientError);
      server.on("upgrade", (request, socket, head) => void upgrades.serve(identify, request, socket, head));
      // Attached clients half-close the connection and keep reading. Node only allows that by default without
      // TLS.
      server.on("secureConnection", (socket: { allowHalfOpen: boolean }) => {
        socket.allowHalfOpen = true;
      });
      servers.add(server);
      return server;
    },
    async close(graceMs) {
      for (const server of servers) server.close();
      await pending.drain(graceMs);
      for (const server of servers) server.closeAllConnections();
      await app.close();
    },
  };
}

/**
 * Replaces a content type that is not a media type, such as docker-java's APPLICATION_X_TAR, which Fastify rejects. Routes do
 * not look at it.
 */
function correctContentType({ headers }: IncomingMessage): void {
  const type = headers["content-type"];
  if (type !== undefined && !/^[\w!#$%&'*+.^`|~-]+\/[\w!#$%&'*+.^`|~-]+\s*(?:;|$)/.test(type.trim()))
    headers["content-type"] = "application/octet-stream";
}

function addHeaders(app: FastifyInstance, context: ApiContext): void {
  const headers = serverHeaders(context);
  app.addHook("onRequest", (request, reply, done) => {
    reply.headers(headers);
    reply.header("x-request-id", request.id);
    try {
      checkVersion(versionOf(request.raw));
      // before the body is read: it may be a large archive that no route would consume
      if (request.method === "OPTIONS") reply.send();
      else if (request.is404) sendNotFound(request, reply);
      else done();
    } catch (error) {
      done(error as Error);
    }
  });
}

function addRequestLog(app: FastifyInstance, context: ApiContext): void {
  app.addHook("onRequest", ({ id, method, url, routeOptions }, { raw }, done) => {
    const startedAt = performance.now();
    const route = routeOptions.url ?? "unknown";
    onceAnswered(raw, (status) => recordRequest(context, { id, method, url, route, status, startedAt }));
    done();
  });
}

/** Docker's client recognizes errors only by exactly this type, without a charset. */
function plainJsonType(app: FastifyInstance): void {
  app.addHook("onSend", (_request, reply, payload, done) => {
    const type = reply.getHeader("content-type");
    if (typeof type === "string" && type.startsWith("application/json")) {
      reply.header("content-type", "application/json");
    }
    done(null, payload);
  });
}

function addErrorHandlers(app: FastifyInstance, { logger }: ApiContext): void {
  app.setErrorHandler((thrown, { id, method, url }, reply) => {
    const error = toCreelError(thrown);
    if (error.code === "internal") {
      logger.error({ request: id, method, path: pathOf(url), error: messageOf(thrown) }, "request failed");
    }
    sendError(reply, error);
  });
  app.setNotFoundHandler(sendNotFound);
}

/** Responds 501 to the one REST route of Docker's that Creel does not implement, and 404 to all others. */
function sendNotFound({ method, url }: FastifyRequest, reply: FastifyReply): void {
  const route = method === "PUT" && /^\/volumes\/./.test(url.split("?")[0]) && "/volumes/{name}";
  sendError(
    reply,
    route ? new CreelError("route_not_implemented", { method, route }) : new CreelError("page_not_found"),
  );
}

function sendError(reply: FastifyReply, error: CreelError): void {
  if (error.status === 304) reply.code(304).send();
  else reply.code(error.status).send({ message: errorText(error) });
}
