import { CreelError, invalid } from "@creel/shared";
import type { ParamsOf, QueryOf, RestApi, RestKey } from "@creel/shared/api/rest";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { ObjectKind, Permission, RestRoute } from "../access/access.ts";
import type { Query } from "./query.ts";
import type { Upgrade } from "./upgrade.ts";

type Access = `${Permission}:${ObjectKind}`;

/**
 * A route's required permission and object kind. By default, all methods except GET and HEAD count as
 * changes.
 */
export type Declaration =
  | Access
  | ({ access: Access } & Partial<Pick<RestRoute, "changes" | "forwarded" | "streamsBody">>);

/** A request to the route `K`. */
export type RestRequest<K extends RestKey> = FastifyRequest<{
  Params: ParamsOf<K>;
  Querystring: Query<keyof QueryOf<K> & string>;
}>;

/** Serves the route `K`. If the contract gives it a JSON response, it returns that. */
export type Handler<K extends RestKey> = (
  request: RestRequest<K>,
  reply: FastifyReply,
) => RestApi[K] extends { response: infer Response } ? Response | Promise<Response> : unknown;

/** A route with the code that serves it. */
export interface RestEntry {
  route: RestRoute;
  handler: (request: FastifyRequest, reply: FastifyReply) => unknown;
  upgrade?: Upgrade;
}

/** The error for a request that does not ask for the protocol of its route. */
export function upgradeRequiredError({ headers: { upgrade } }: FastifyRequest, protocol: string): CreelError {
  const isOther = upgrade !== undefined && upgrade.toLowerCase() !== protocol;
  const fault = isOther ? `the protocol ${upgrade} is not supported` : "the request asks for no upgrade";
  return invalid(`${fault}: it needs the headers Connection: Upgrade and Upgrade: ${protocol}`);
}

/** All routes of an API, with their required permissions. No other route is served. */
export class RestTable {
  readonly #entries = new Map<RestKey, RestEntry>();
  /** Functions to run when the API closes. */
  readonly cleanups: (() => unknown)[] = [];

  get entries(): RestEntry[] {
    return [...this.#entries.values()];
  }

  /** In the key's path, `:id` stands for one segment, and `*name` for a name that may contain slashes. */
  add<K extends RestKey>(key: K, declaration: Declaration, handler: Handler<K>): void {
    this.#put(key, declaration, handler);
  }

  /** Adds a route that takes over the connection. `plain` serves requests that do not ask for the upgrade. */
  upgrade<K extends RestKey>(
    key: K,
    declaration: Declaration,
    upgrade: Upgrade<ParamsOf<K>>,
    plain?: Handler<K>,
  ): void {
    const refuse = (request: FastifyRequest): never => {
      throw upgradeRequiredError(request, upgrade.protocol);
    };
    this.#put(key, declaration, plain ?? refuse, upgrade as Upgrade);
  }

  #put(key: RestKey, declaration: Declaration, handler: unknown, upgrade?: Upgrade): void {
    if (this.#entries.has(key)) throw new CreelError("internal", { message: `${key} is declared twice` });
    const { access, ...options } = typeof declaration === "string" ? { access: declaration } : declaration;
    const [method, path] = key.split(" ") as [string, string];
    const [needs, kind] = access.split(":") as [Permission, ObjectKind];
    const defaults = { changes: method !== "GET" && method !== "HEAD", forwarded: false, streamsBody: false };
    const route = { key, method, path, needs, kind, ...defaults, ...options, protocol: upgrade?.protocol };
    this.#entries.set(key, { route, handler: handler as RestEntry["handler"], upgrade });
  }
}
