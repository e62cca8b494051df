import type { Readable } from "node:stream";
import type { BodyOf, LineOf, ParamsOf, QueryOf, ResponseOf, RestApi, RestKey } from "@creel/shared/api/rest";

/** A field that may be left out if all of its own fields may. */
type Part<Name extends string, T> = [T] extends [undefined]
  ? { [N in Name]?: never }
  : Record<never, never> extends T
    ? { [N in Name]?: T }
    : { [N in Name]: T };

/** What a route of the contract takes. `signal` cancels the request. */
export type CallRequest<K extends RestKey> = Part<"params", ParamsOf<K>> &
  Part<"query", QueryOf<K>> &
  (RestApi[K] extends { upload: string } ? { body?: Readable } : Part<"body", BodyOf<K>>) & {
    signal?: AbortSignal;
  };

/** The request, which is optional if it needs nothing. */
export type CallArguments<K extends RestKey> =
  Record<never, never> extends CallRequest<K> ? [request?: CallRequest<K>] : [request: CallRequest<K>];

/** A route's JSON; of a stream, its only line. */
export type ResultOf<K extends RestKey> = RestApi[K] extends { response: unknown }
  ? ResponseOf<K>
  : LineOf<K>;

interface Parts {
  params?: Record<string, string>;
  query?: Record<string, string | string[] | number | boolean | undefined>;
  body?: unknown;
  signal?: AbortSignal;
}

/** A request with the values in its path. */
export type ResolvedCall = Parts & { method: string; path: string };

/** The method and path of a call, with its other parts. */
export function resolveCall(key: RestKey, request: unknown = {}): ResolvedCall {
  const [method, pattern] = key.split(" ") as [string, string];
  const parts = request as Parts;
  const path = pattern.replace(/([:*])(\w+)/g, (_, kind: string, name: string) => {
    const encoded = encodeURIComponent(parts.params![name]!);
    return kind === "*" ? encoded.replaceAll("%2F", "/") : encoded;
  });
  return { ...parts, method, path };
}
