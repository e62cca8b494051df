import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { ParsedUrlQuery } from "node:querystring";
import { CreelError } from "@creel/shared";
import type { RestKey } from "@creel/shared/api/rest";

/**
 * The permission that a route requires: `read` to view, `deploy` to change or access a stack's resources,
 * `admin` for the rest.
 */
export type Permission = "read" | "deploy" | "admin";

/** The kind of object that a route acts on. The first parameter of its path identifies the object. */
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
  needs: Permission;
  kind: ObjectKind;
  /** Whether it can change state. */
  changes: boolean;
  /** Whether it is served on the connections that managers forward to a task's container. */
  forwarded: boolean;
  /** Whether the handler reads the body as a stream, so that guards cannot inspect it. */
  streamsBody: boolean;
  /** The protocol to which the connection can be upgraded. */
  protocol?: "tcp" | "h2c" | "websocket";
}

/** The authenticated sender of a request. */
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
  /** Resolves the caller's origin, which takes a moment for a local socket. Never rejects. */
  origin?(): Promise<Origin>;
}

/** A caller's identity and origin, as recorded in the audit log. */
export interface Origin {
  user: string;
  via: string;
  from?: string;
}

/** Authenticates a request on one listener, before its body is read. Throws to reject it. */
export type Identify = (request: IncomingMessage) => Caller | Promise<Caller>;

/** The caller on a listener that only administrators can reach. */
export const LOCAL_ADMIN: Caller = { name: "", role: "admin", stacks: [], via: "local" };

/** A request to a route, as guards see it. */
export interface Call {
  id: string;
  caller: Caller;
  route: RestRoute;
  /** The raw URL, including the API version and query. */
  url: string;
  params: Readonly<Record<string, string>>;
  query: ParsedUrlQuery;
  headers: IncomingHttpHeaders;
  /** Parsed JSON, not yet validated. Field names are case-insensitive, so read it with the route's schema. */
  body: unknown;
  /** Whether the request is part of a plan (a dry run), which changes only a copy of the cluster. */
  planned: boolean;
}

/** Hooks that run for every call, such as for authorization and auditing. */
export interface Guard {
  /** Runs before the handler or the upgrade. Throws to reject the call. */
  request?(call: Call): void | Promise<void>;
  /** Returns a replacement for a successful JSON response, or throws. Not called for streams. */
  response?(call: Call, body: unknown, status: number): unknown;
  /**
   * Runs once for each call, including rejected ones. `status` is 0 if the client disconnected before the
   * response.
   */
  finished?(call: Call, status: number, error?: CreelError): void;
}

const ALLOWED: Record<Caller["role"], readonly Permission[]> = {
  viewer: ["read"],
  deployer: ["read", "deploy"],
  admin: ["read", "deploy", "admin"],
};
const FULL_ID = /^[0-9a-f]{64}$/;

const callers = new WeakMap<IncomingMessage, Caller>();

/**
 * The access check that every call must pass before its handler runs. Rejects with the reason if it is
 * denied.
 */
export async function checkCall(guards: readonly Guard[], call: Call): Promise<void> {
  const { caller, route } = call;
  if (!ALLOWED[caller.role].includes(route.needs))
    throw new CreelError("permission_denied", { role: caller.role, method: route.key });
  if (caller.via === "task" && !isAboutItsContainer(call))
    throw new CreelError("permission_denied", { role: "connection to a task", method: route.key });
  for (const guard of guards) await guard.request?.(call);
}

function isAboutItsContainer({ caller, route, params: { id = "" } }: Call): boolean {
  // a full exec id is unguessable
  return route.forwarded && (route.kind === "exec" ? FULL_ID.test(id) : id === caller.container);
}

/** Records the caller of a request, for {@link callerOf}. */
export function setCaller(request: IncomingMessage, caller: Caller): void {
  callers.set(request, caller);
}

/** Returns the authenticated caller of a request. */
export function callerOf({ raw }: { raw: IncomingMessage }): Caller {
  return callers.get(raw)!;
}
