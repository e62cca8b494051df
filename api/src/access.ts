import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { ParsedUrlQuery } from "node:querystring";
import { CreelError } from "@creel/shared";
import type { RestKey } from "@creel/shared/api/rest";

/** `read` shows something, `deploy` changes or enters what belongs to a stack, `admin` is everything else. */
export type Need = "read" | "deploy" | "admin";

/** What a route is about. The first parameter of its path names such an object. */
export type ObjectKind =
  | "alert"
  | "backup"
  | "build"
  | "cluster"
  | "config"
  | "container"
  | "exec"
  | "image"
  | "job"
  | "network"
  | "node"
  | "plugin"
  | "route"
  | "secret"
  | "service"
  | "stack"
  | "system"
  | "task"
  | "user"
  | "volume";

/** A row of the route table. */
export interface RestRoute {
  key: RestKey;
  method: string;
  path: string;
  needs: Need;
  kind: ObjectKind;
  /** Whether it can change anything. */
  changes: boolean;
  /** Whether it is served on the connections that managers forward to a task's container. */
  forwarded: boolean;
  /** Whether the handler reads the body as a stream, so that the check does not see it. */
  streamsBody: boolean;
  /** What the connection can be upgraded to. */
  protocol?: "tcp" | "h2c" | "websocket";
}

/** Who has sent a request. */
export interface Caller {
  name: string;
  role: "viewer" | "deployer" | "admin";
  /** The stacks of a deployer. */
  stacks: readonly string[];
  /** `task`: a manager forwards the connection for one of its users, who has no access to this node itself. */
  via: "local" | "tcp" | "task" | "dashboard";
  /** The id of the container that a forwarded connection is for. */
  container?: string;
  /** The client's certificate (PEM), if that is what identifies the caller. */
  certificate?(): string | undefined;
  /** Finds out more, which for a local socket takes a moment. Never rejects. */
  origin?(): Promise<Origin>;
}

/** Who a caller is and where they come from, as the audit log has it. */
export interface Origin {
  user: string;
  via: string;
  from?: string;
}

/** Finds out who has sent a request to one listener, before its body is read. Throws to refuse it. */
export type Identify = (request: IncomingMessage) => Caller | Promise<Caller>;

/** The caller on a listener that only administrators can reach. */
export const LOCAL_ADMIN: Caller = { name: "", role: "admin", stacks: [], via: "local" };

/** One request to a route, as the check sees it. */
export interface Call {
  id: string;
  caller: Caller;
  route: RestRoute;
  /** As it was sent, with version and query. */
  url: string;
  params: Readonly<Record<string, string>>;
  query: ParsedUrlQuery;
  headers: IncomingHttpHeaders;
  /** Parsed JSON, not yet validated. Fields match in any case, so read it with the route's schema. */
  body: unknown;
  /** Whether it is a request within a plan, which changes only a copy of the cluster. */
  planned: boolean;
}

/** A part of the check of all calls. */
export interface Guard {
  /** Runs before the handler or the upgrade. Throws to refuse the call. */
  request?(call: Call): void | Promise<void>;
  /** Returns what is sent in place of a successful JSON response, or throws. It does not see streams. */
  response?(call: Call, body: unknown, status: number): unknown;
  /** Runs once for each call, also a refused one. `status` is 0 if the client left before the response. */
  finished?(call: Call, status: number, error?: CreelError): void;
}

const ALLOWED: Record<Caller["role"], readonly Need[]> = {
  viewer: ["read"],
  deployer: ["read", "deploy"],
  admin: ["read", "deploy", "admin"],
};
const FULL_ID = /^[0-9a-f]{64}$/;

const callers = new WeakMap<IncomingMessage, Caller>();

/** The one check that every call passes before its route serves it. Rejects with the reason for a refusal. */
export async function checkCall(guards: readonly Guard[], call: Call): Promise<void> {
  const { caller, route } = call;
  if (!ALLOWED[caller.role].includes(route.needs))
    throw new CreelError("permission_denied", { role: caller.role, method: route.key });
  if (caller.via === "task" && !isAboutItsContainer(call))
    throw new CreelError("permission_denied", { role: "connection to a task", method: route.key });
  for (const guard of guards) await guard.request?.(call);
}

function isAboutItsContainer({ caller, route, params: { id = "" } }: Call): boolean {
  // nobody can guess the whole id of an exec
  return route.forwarded && (route.kind === "exec" ? FULL_ID.test(id) : id === caller.container);
}

/** Records who has sent a request, for {@link callerOf}. */
export function setCaller(request: IncomingMessage, caller: Caller): void {
  callers.set(request, caller);
}

/** Who has sent the request that a handler serves. */
export function callerOf({ raw }: { raw: IncomingMessage }): Caller {
  return callers.get(raw)!;
}
