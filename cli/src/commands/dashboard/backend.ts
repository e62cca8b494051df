import type { Backend } from "@creel/dashboard/server/backend";
import { watchOnce } from "@creel/shared/client/watch";
import { reconnectWatch } from "../../live/reconnect.ts";
import type { Client } from "../../rest/client.ts";
import { author } from "../stack/author.ts";

/** Lets the dashboard's server act through this command's connection. */
export function backendOf(client: Client): Backend {
  return {
    client,
    author: author(),
    watch: (signal) => reconnectWatch(client, () => watchOnce(client, signal)),
  };
}
