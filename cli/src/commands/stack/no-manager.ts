import { invalid } from "@creel/shared/errors";
import type { Context } from "../../context.ts";
import { hasStatus } from "../../error.ts";

/** Rethrows a request's error, with a clearer message if the daemon is not a manager. */
export async function explainNoManager({ client }: Context, error: unknown): Promise<never> {
  const isUnavailable = hasStatus(error, 503);
  throw isUnavailable && !(await client.call("GET /info")).Swarm.ControlAvailable ? notAManager() : error;
}

const notAManager = () =>
  invalid(
    "this node is not a manager: create a cluster with creel swarm init, or connect to a manager with -H",
  );
