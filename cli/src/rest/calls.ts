import type { Readable } from "node:stream";
import type { BodyOf, LineOf, ParamsOf, QueryOf, ResponseOf, RestApi, RestKey } from "@creel/shared/api/rest";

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

interface RequestFields {
  params?: Record<string, string>;
  query?: Record<string, string | string[] | number | boolean | undefined>;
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
