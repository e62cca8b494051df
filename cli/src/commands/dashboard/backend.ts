import type { Backend } from "@creel/dashboard/server/backend";
import { BALANCER_WAIT_MS } from "@creel/shared/api/procedures";
import { watchOnce } from "@creel/shared/client/watch";
import { reconnectWatch } from "../../live/reconnect.ts";
import { drainBehindBalancer } from "../../machines/balancers.ts";
import type { Client } from "../../rest/client.ts";
import { author } from "../stack/author.ts";

/** Lets the dashboard's server act through this command's connection. */
export function backendOf(client: Client): Backend {
  return {
    client,
    author: author(),
    watch: (signal) => reconnectWatch(client, () => watchOnce(client, signal)),
    // The plan has announced the wait, so no progress is printed.
    drainByClient: (node, drain) => drainBehindBalancer(client, node, BALANCER_WAIT_MS, () => {}, drain),
  };
}
