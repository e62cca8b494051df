import type { OverviewChanges } from "@creel/shared/api/overview";
import { DaemonError, hasStatus } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { resetManagerChoice } from "../rest/dial.ts";

/** The HTTP status of a node that is not a manager, is locked, or is stopping. */
const NOT_SERVING = 503;

/**
 * Reconnects a watch that worked before. If its manager was retired meanwhile, tries another one from the context. The node's
 * own error is replaced, because it would advise creating a new cluster.
 */
export async function* reconnectWatch(
  client: Client,
  watch: () => AsyncIterable<OverviewChanges>,
): AsyncGenerator<OverviewChanges> {
  for (let attempts = client.host.others ? 2 : 1; attempts > 0; attempts--) {
    try {
      return yield* watch();
    } catch (error) {
      if (!hasStatus(error, NOT_SERVING)) throw error;
      await resetManagerChoice(client.host);
    }
  }
  throw new DaemonError(
    NOT_SERVING,
    "the node is not an active manager: if it was retired or demoted, run this command again to use another",
  );
}
