// The API's context for a limited user, on a real store and a node that only records what it is asked.
import { createLogger, isCreelError } from "@creel/shared";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ApiContext } from "../../src/context.ts";
import { limitedContext } from "../../src/roles/limited-context.ts";
import type { LimitedUser } from "../../src/roles/scope.ts";
import type { Request, TwoTeams } from "./cluster.ts";

export const VIEWER: LimitedUser = { name: "ana", role: "viewer", stacks: [] };
export const DEPLOYER: LimitedUser = { name: "ci", role: "deployer", stacks: ["shop"] };

/** What the node and the leader answer. */
export interface Backends {
  engine?: Record<string, object>;
  cluster?: object;
  manager?: object;
  events?: object;
}

/** Writes reach the store. Any other change is only given the id `new`. */
export function contextOf(teams: TwoTeams, user: LimitedUser, backends: Backends = {}): ApiContext {
  const cluster = {
    view: async () => teams.scope.view,
    async control({ kind }: ControlRequest) {
      if (kind?.$case === "writeObjects") teams.write(...kind.value.writes);
      return { id: "new" };
    },
    findImages: async () => ({ found: [], silent: [] }),
    requireManager: async () => ({ features: {}, ...backends.manager }),
    ...backends.cluster,
  };
  const parts = { engine: {}, plugins: {}, containers: {}, images: {}, builds: {} };
  const whole = {
    cluster,
    engine: { ...parts, ...backends.engine },
    events: backends.events ?? {},
    audit: { read: async () => ({ Entries: [] }) },
    logger: createLogger("silent"),
    registry: () => ({}),
  };
  return limitedContext(whole as unknown as ApiContext, user);
}

export function change(context: ApiContext, [$case, value]: Request): Promise<unknown> {
  return context.cluster.control(ControlRequest.fromPartial({ kind: { $case, value } } as ControlRequest));
}

/** Makes a call, and reads its stream if it has one. Returns why the role forbids it; empty if it is allowed. */
export async function refusalOf(call: () => unknown): Promise<string> {
  try {
    const result = await call();
    if (Symbol.asyncIterator in Object(result)) await Array.fromAsync(result as AsyncIterable<unknown>);
    return "";
  } catch (error) {
    if (isCreelError(error, "not_allowed")) return error.message;
    throw error;
  }
}
