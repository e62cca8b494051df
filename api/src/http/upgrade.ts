import { type IncomingHttpHeaders, type IncomingMessage, type Server, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { CreelError } from "@creel/shared";
import { createWebSocketStream, WebSocketServer } from "ws";
import type { ApiContext } from "../context.ts";
import { headerRead } from "./header-read.ts";
import { type Hijack, serveHijack, writeHead } from "./hijack.ts";
import { readJson } from "./json-body.ts";
import type { Query } from "./query.ts";
import { errorText, newRequestId, recordRequest, serverHeaders, toCreelError } from "./response.ts";
import { MULTIPLEXED_STREAM, RAW_STREAM } from "./stream.ts";
import { checkVersion, isBefore, stripVersion, versionOf } from "./version.ts";

/** The largest message that is read from a WebSocket. */
const MAX_MESSAGE = 16 << 20;

/** A request with an `Upgrade` header, as its route receives it. */
export interface UpgradeRequest {
  id: string;
  query: Query;
  headers: IncomingHttpHeaders;
  socket: Socket;
  readBody(): Promise<unknown>;
}

/** Prepares the stream; what it throws becomes an error response. */
export type UpgradeHandler = (request: UpgradeRequest) => Promise<Hijack>;

/** Serves a connection from the end of the response's headers on; `head` is what the client has already sent. */
export type ServeConnection = (client: Duplex, head: Buffer, headerRead?: Promise<void>) => Promise<void>;

interface UpgradeRoute {
  method: "GET" | "POST";
  url: string;
  pattern: RegExp;
  protocol: "tcp" | "h2c" | "websocket";
  /** Returns the response's status line and additional headers, and who serves the connection after it. */
  prepare(request: UpgradeRequest, version: string): Promise<Upgraded>;
}
interface Upgraded {
  status: string;
  headers: Record<string, string>;
  serve: ServeConnection;
}

/** The routes that turn a connection into something else than HTTP/1.1. Fastify does not serve these requests. */
export class UpgradeRoutes {
  readonly #routes: UpgradeRoute[] = [];
  readonly #webSockets = new WebSocketServer({ noServer: true, maxPayload: MAX_MESSAGE });

  /** Serves POST requests to `url`, a pattern with one `:id`: the connection becomes a container's stream. */
  post(url: string, handler: UpgradeHandler): void {
    const pattern = new RegExp(`^${url.replace(":id", "([^/]+)")}$`);
    const prepare: UpgradeRoute["prepare"] = async (request, version) => {
      const hijack = await handler(request);
      const type = !hijack.raw && !isBefore(version, "1.42") ? MULTIPLEXED_STREAM : RAW_STREAM;
      const serve: ServeConnection = (client, head, read) => serveHijack(client, hijack, read, head);
      return { status: "101 UPGRADED", headers: { "content-type": type }, serve };
    };
    this.#routes.push({ method: "POST", url, pattern, protocol: "tcp", prepare });
  }

  /** Serves GET requests to `url`, a pattern with one `:id`, as WebSockets with the container's stream in binary messages. */
  webSocket(url: string, handler: UpgradeHandler): void {
    const pattern = new RegExp(`^${url.replace(":id", "([^/]+)")}$`);
    const prepare: UpgradeRoute["prepare"] = async (request) => {
      const hijack = await handler(request);
      return {
        status: "",
        headers: {},
        serve: (client, head) => serveHijack(client, hijack, undefined, head),
      };
    };
    this.#routes.push({ method: "GET", url, pattern, protocol: "websocket", prepare });
  }

  /** Serves POST requests to `url` with `Upgrade: h2c`: the connection then speaks HTTP/2 without TLS. */
  h2c(url: string, handler: (request: UpgradeRequest) => Promise<ServeConnection>): void {
    const prepare: UpgradeRoute["prepare"] = async (request) => {
      const serve = await handler(request);
      return { status: "101 Switching Protocols", headers: {}, serve };
    };
    this.#routes.push({ method: "POST", url, pattern: new RegExp(`^${url}$`), protocol: "h2c", prepare });
  }

  /** Whether a request is upgraded; all others are served as if they had not asked for it. */
  accepts(request: IncomingMessage): boolean {
    const route = this.#find(request, urlOf(request));
    if (route === undefined || route.protocol === "tcp") return route !== undefined;
    return request.headers.upgrade?.toLowerCase() === route.protocol;
  }

  /** Serves the upgrades of one listener. */
  serve(server: Server, context: ApiContext): void {
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      request.socket.setTimeout(0);
      socket.on("error", () => socket.destroy());
      const url = urlOf(request);
      void upgrade(context, this.#find(request, url)!, url, request, socket, head, this.#webSockets);
    });
  }

  #find(request: IncomingMessage, { pathname }: URL): UpgradeRoute | undefined {
    return this.#routes.find(({ method, pattern }) => method === request.method && pattern.test(pathname));
  }
}

async function upgrade(
  context: ApiContext,
  { method, url: route, pattern, protocol, prepare }: UpgradeRoute,
  url: URL,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  webSockets: WebSocketServer,
): Promise<void> {
  const id = newRequestId();
  const startedAt = performance.now();
  const headers = { ...serverHeaders(context), "x-request-id": id };
  const record = (status: number) =>
    recordRequest(context, { id, method, url: url.pathname, route, status, startedAt });
  try {
    checkVersion(versionOf(request));
    const upgraded = await prepare(
      {
        id: decode(pattern.exec(url.pathname)![1] ?? ""),
        query: Object.fromEntries(url.searchParams),
        headers: request.headers,
        readBody: () => readJson(request, request, socket),
        socket: request.socket,
      },
      versionOf(request),
    );
    if (protocol === "websocket") {
      webSockets.handleUpgrade(request, socket, head, (client) => {
        record(101);
        void upgraded.serve(createWebSocketStream(client), Buffer.alloc(0));
      });
      return;
    }
    writeHead(socket, upgraded.status, {
      ...headers,
      ...upgraded.headers,
      connection: "Upgrade",
      upgrade: protocol,
    });
    record(101);
    await upgraded.serve(socket, head, protocol === "tcp" ? headerRead(context, request) : undefined);
  } catch (thrown) {
    const error = toCreelError(thrown);
    const body = JSON.stringify({ message: errorText(error) });
    record(error.status);
    writeHead(socket, `${error.status} ${STATUS_CODES[error.status] ?? "Error"}`, {
      ...headers,
      "content-type": "application/json",
      "content-length": String(Buffer.byteLength(body)),
      connection: "close",
    });
    socket.end(body, () => socket.destroy());
  }
}

function urlOf(request: IncomingMessage): URL {
  const target = stripVersion(request);
  return (
    URL.parse(`http://localhost${target.startsWith("/") ? "" : "/"}${target}`) ?? new URL("http://localhost")
  );
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch (error) {
    throw new CreelError("invalid_parameter", { message: `invalid URL escape in ${part}` }, { cause: error });
  }
}
