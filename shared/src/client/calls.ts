import type { IncomingMessage } from "node:http";
import type { Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import type { BodyOf, LineOf, ParamsOf, QueryOf, ResponseOf, RestApi, RestKey } from "../api/rest.ts";
import { API_VERSION } from "../api/system.ts";
import type { Clock } from "../time/clock.ts";

/** A field that is optional if all of its own fields are, and forbidden if `T` is undefined. */
type RequestField<Name extends string, T> = [T] extends [undefined]
  ? { [N in Name]?: never }
  : Record<never, never> extends T
    ? { [N in Name]?: T }
    : { [N in Name]: T };

/** The typed request of an API route. `signal` cancels it. */
export type CallRequest<K extends RestKey> = RequestField<"params", ParamsOf<K>> &
  RequestField<"query", QueryOf<K>> &
  (RestApi[K] extends { upload: string } ? { body?: Readable } : RequestField<"body", BodyOf<K>>) & {
    signal?: AbortSignal;
  };

/** The request, which is optional if it needs nothing. */
export type CallArguments<K extends RestKey> =
  Record<never, never> extends CallRequest<K> ? [request?: CallRequest<K>] : [request: CallRequest<K>];

/** A route's JSON response or, for a streaming route, one line. */
export type ResultOf<K extends RestKey> = RestApi[K] extends { response: unknown }
  ? ResponseOf<K>
  : LineOf<K>;

/** A client of the REST API. Methods reject with a `DaemonError`. */
export interface RestClient {
  /** The clock that callers use for polling and timeouts. */
  readonly clock: Clock;
  /** Calls a route, and returns its JSON. */
  call<K extends RestKey>(key: K, ...request: CallArguments<K>): Promise<ResultOf<K>>;
  /** Calls a route, and returns its response as a stream. */
  open<K extends RestKey>(key: K, ...request: CallArguments<K>): Promise<IncomingMessage>;
  /** Calls a route that responds with lines of JSON. */
  lines<K extends RestKey>(key: K, ...request: CallArguments<K>): AsyncGenerator<LineOf<K>>;
}

/** Query parameters; undefined values are left out. */
export type Query = Record<string, string | string[] | number | boolean | undefined>;

interface RequestFields {
  params?: Record<string, string>;
  query?: Query;
  body?: unknown;
  signal?: AbortSignal;
}

/** A request whose path parameters are substituted. */
export type ResolvedCall = RequestFields & { method: string; path: string };

/** Splits a route key into method and path, and substitutes the path parameters. */
export function resolveCall(key: RestKey, request: unknown = {}): ResolvedCall {
  const [method, pattern] = key.split(" ") as [string, string];
  const parts = request as RequestFields;
  const path = pattern.replace(/([:*])(\w+)/g, (_, kind: string, name: string) => {
    const encoded = encodeURIComponent(parts.params![name]!);
    return kind === "*" ? encoded.replaceAll("%2F", "/") : encoded;
  });
  return { ...parts, method, path };
}

/** The path with the API version and the query. */
export function requestTarget(path: string, query: Query = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    for (const each of [value ?? []].flat()) search.append(name, String(each));
  return `/v${API_VERSION}${path.replace(/[^!-~]/gu, encodeURIComponent)}${search.size > 0 ? `?${search}` : ""}`;
}

/** Parses a stream of JSON lines, such as events or progress. */
export async function* jsonLines<T>(stream: Readable): AsyncGenerator<T> {
  const decoder = new StringDecoder();
  let rest = "";
  for await (const chunk of stream) {
    const lines = (rest + decoder.write(chunk)).split("\n");
    rest = lines.pop()!;
    for (const line of lines) if (line.trim() !== "") yield JSON.parse(line) as T;
  }
  if (rest.trim() !== "") yield JSON.parse(rest) as T;
}
