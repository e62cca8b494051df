import type { ClientRequest, IncomingMessage, RequestOptions } from "node:http";
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import type { LineOf, RestKey } from "@creel/shared/api/rest";
import { END_MARK_HEADER } from "@creel/shared/api/system";
import {
  type CallArguments,
  jsonLines,
  type Query,
  type ResolvedCall,
  type RestClient,
  type ResultOf,
  requestTarget,
  resolveCall,
} from "@creel/shared/client/calls";
import type { Clock } from "@creel/shared/clock";
import { CreelError } from "@creel/shared/errors";
import { readAll } from "@creel/shared/streams";
import { isVersionTooOld, OLDEST_PEER, tooOldError } from "@creel/shared/version";
import { clientClock } from "../clock.ts";
import { debug } from "../debug.ts";
import { DaemonError } from "../error.ts";
import { addressOf, type Host, requestFailure, unreachable } from "./address.ts";

export { jsonLines, type Query };

// An import statement reads all exports of node:http, which loads its WebSocket client: 40 ms at each start.
const builtin = process.getBuiltinModule;

/** An upgraded connection. With `marksEnd`, the daemon sends a final frame to show that the output is complete. */
export type Hijacked = { socket: Socket; raw: boolean; head: Buffer; marksEnd: boolean };

/** A client of one daemon's REST API. Methods reject with {@link DaemonError}. */
export class Client implements RestClient {
  readonly host: Host;
  /** The clock that callers use for polling and timeouts. */
  readonly clock: Clock = clientClock;
  readonly #headers: Record<string, string>;
  /** Opens a connection for one request; by default to the host. */
  readonly #connect: (() => Promise<Socket>) | undefined;
  constructor(host: Host, headers: Record<string, string> = {}, connect?: () => Promise<Socket>) {
    this.host = host;
    this.#headers = headers;
    const dial = async (): Promise<Socket> => (await import("./dial.ts")).dial(host);
    this.#connect = connect ?? (host.ssh || host.others ? dial : undefined);
  }

  /** A client of the node that runs a task, for requests about the task's container. */
  ofTask(id: string): Client {
    const connect = async () =>
      (await this.upgrade("POST /creel/tasks/:id/connect", { params: { id } })).socket;
    return new Client(this.host, this.#headers, connect);
  }

  /** A client of a node, for requests about the container through which files of its volume are copied. */
  ofVolume(name: string, node: string): Client {
    const connect = async () =>
      (await this.upgrade("POST /creel/volumes/:name/connect", { params: { name }, query: { node } })).socket;
    return new Client(this.host, this.#headers, connect);
  }

  /** A client of the same daemon that adds these headers to each request. */
  with(headers: Record<string, string>): Client {
    return new Client(this.host, { ...this.#headers, ...headers }, this.#connect);
  }

  /** Calls a route of the contract, and returns its JSON. */
  call<K extends RestKey>(key: K, ...[request]: CallArguments<K>): Promise<ResultOf<K>> {
    return this.send(resolveCall(key, request)) as Promise<ResultOf<K>>;
  }
  /** Calls a route of the contract, and returns its response as a stream. */
  open<K extends RestKey>(key: K, ...[request]: CallArguments<K>): Promise<IncomingMessage> {
    return this.#stream(resolveCall(key, request));
  }
  /** Calls a route of the contract that responds with lines of JSON. */
  async *lines<K extends RestKey>(key: K, ...request: CallArguments<K>): AsyncGenerator<LineOf<K>> {
    yield* jsonLines<LineOf<K>>(await this.open(key, ...request));
  }
  /** Calls a route of the contract that takes over the connection. */
  upgrade<K extends RestKey>(key: K, ...[request]: CallArguments<K>): Promise<Hijacked> {
    const { path, query, body } = resolveCall(key, request);
    return this.#hijack(path, query, body);
  }

  /** Sends an untyped request, such as one recorded in a plan, and returns its JSON. */
  async send(request: ResolvedCall): Promise<unknown> {
    const responseText = await readText(await this.#stream(request));
    return responseText === "" && request.method !== "GET" ? undefined : JSON.parse(responseText);
  }

  /** The response as a stream. `body`: an object, sent as JSON, or a stream of a tar archive. */
  #stream({ method, path, query, body, signal }: ResolvedCall): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const readable = isReadable(body) ? body : undefined;
      const json = body === undefined || readable ? undefined : JSON.stringify(body);
      const req = this.#request(
        method,
        path,
        query,
        {
          ...(json !== undefined && {
            "content-type": "application/json",
            "content-length": Buffer.byteLength(json),
          }),
          ...(readable && { "content-type": "application/x-tar", "transfer-encoding": "chunked" }),
        },
        signal,
      );
      req.on("error", (error) => reject(requestFailure(this.host, method, error)));
      req.on("response", (res) => {
        if (res.statusCode! < 400) resolve(res);
        else this.#responseError(path, res).then(reject, reject);
      });
      if (readable) readable.on("error", (error) => req.destroy(error)).pipe(req);
      else req.end(json);
    });
  }

  /**
   * Hijacks the connection, which then carries the container's input and output. `raw`: a terminal, so the output has
   * no frames.
   */
  #hijack(path: string, query?: Query, body?: unknown): Promise<Hijacked> {
    return new Promise((resolve, reject) => {
      const json = body === undefined ? undefined : JSON.stringify(body);
      const req = this.#request("POST", path, query, {
        connection: "Upgrade",
        upgrade: this.#headers.upgrade ?? "tcp",
        [END_MARK_HEADER]: "1",
        ...(json !== undefined && { "content-type": "application/json" }),
        "content-length": json === undefined ? 0 : Buffer.byteLength(json),
      });
      req.on("error", (error) => reject(unreachable(this.host, error)));
      req.on("upgrade", (res, socket, head) => {
        resolve({
          socket,
          head,
          raw: res.headers["content-type"] !== "application/vnd.docker.multiplexed-stream",
          marksEnd: END_MARK_HEADER in res.headers,
        });
      });
      req.on("response", (res) => this.#responseError(path, res).then(reject, reject));
      req.end(json);
    });
  }

  /** The error in a response. If the node lacks the route because it is too old, the error says how to upgrade. */
  async #responseError(path: string, res: IncomingMessage): Promise<DaemonError> {
    const error = await readErrorResponse(res, this.host);
    const isUnsupported = error.status === 501 || error.message.startsWith("page not found");
    if (!path.startsWith("/creel/") || !isUnsupported) return error;
    // without the version, the original error is the best one
    const info = await this.call("GET /info").catch(() => undefined);
    if (info?.ServerVersion === OLDEST_PEER && error.status === 404) {
      const outdated = new CreelError("nodes_outdated", { what: "this command", nodes: info.Name });
      return new DaemonError(error.status, outdated.message);
    }
    if (!info || !isVersionTooOld(info.ServerVersion)) return error;
    return new DaemonError(error.status, tooOldError([info.Name]).message);
  }

  #request(
    method: string,
    path: string,
    query: Query | undefined,
    headers: Record<string, string | number>,
    signal?: AbortSignal,
  ): ClientRequest {
    const request = { method, path: requestTarget(path, query), ...(signal && { signal }) };
    debug(`${method} ${request.path}`);
    if (this.#connect) return requestOver(this.#connect, request, { ...this.#headers, ...headers });
    const { tls, advice: _, ...address } = this.host;
    const options: RequestOptions = {
      ...address,
      ...request,
      // Node checks the server's certificate against this header.
      headers: { ...(!tls && { host: "docker" }), ...this.#headers, ...headers },
      agent: false,
    };
    if (!tls) return builtin("node:http").request(options);
    try {
      return builtin("node:https").request({ ...options, ...tls });
    } catch (error) {
      const reason = (error as Error).message;
      throw new DaemonError(0, `the certificates for ${addressOf(this.host)} cannot be used: ${reason}`);
    }
  }
}

/** A request on a connection that `connect` opens. */
function requestOver(
  connect: () => Promise<Socket>,
  request: RequestOptions,
  headers: object,
): ClientRequest {
  return builtin("node:http").request({
    ...request,
    headers: { host: "docker", connection: "close", ...headers },
    createConnection: (_, connected) => {
      connect().then(
        (socket) => connected(null, socket),
        (error: Error) => connected(error, undefined as never),
      );
      return undefined;
    },
  });
}

function isReadable(body: unknown): body is Readable {
  return typeof (body as Readable | undefined)?.pipe === "function";
}

/** Reads a stream to its end as text. */
export async function readText(res: Readable): Promise<string> {
  return (await readAll(res)).toString();
}

/** Matches a standalone dockerd's responses to cluster requests. */
const NO_CLUSTER = /^page not found|not a swarm manager/;

async function readErrorResponse(res: IncomingMessage, { advice }: Host): Promise<DaemonError> {
  const message = errorMessage(await readText(res));
  const text = advice && NO_CLUSTER.test(message) ? `${message}\ncreel: ${advice()}` : message;
  return new DaemonError(res.statusCode ?? 0, text);
}

function errorMessage(responseText: string): string {
  try {
    return (JSON.parse(responseText) as { message?: string }).message ?? responseText.trim();
  } catch {
    // An intermediate proxy may respond in plain text.
    return responseText.trim();
  }
}
