import type { IncomingMessage } from "node:http";
import type { LogQuery } from "../api/common.ts";
import type { RestClient } from "./calls.ts";

export type LogSearch = LogQuery & { service?: string[]; stack?: string; grep?: string };

/** Streams the logs of services, including removed tasks. */
export async function searchLogs(
  client: RestClient,
  query: LogSearch,
  signal?: AbortSignal,
): Promise<IncomingMessage> {
  return await client.open("GET /creel/logs", { query, ...(signal && { signal }) });
}

/** Extracts the node and task from a log line's details. */
export function parseDetails(text: string): { nodeId?: string; taskId?: string; taskName?: string } {
  const pairs = new Map(text.split(",").map((pair) => pair.split("=") as [string, string]));
  const [nodeId, taskId, taskName] = ["node.id", "task.id", "task.name"].map((name) =>
    pairs.get(`com.docker.swarm.${name}`),
  );
  return {
    ...(nodeId !== undefined && { nodeId }),
    ...(taskId && { taskId }),
    ...(taskName && { taskName }),
  };
}

/** The parts of a task's name, such as `web.2.ID`. A task of a global service has its node's id in place of a slot. */
export function splitTaskName(name: string): { service: string; slot: number | undefined } {
  const [service = "", slot = ""] = name.split(".");
  return { service, slot: /^\d{1,9}$/.test(slot) ? Number(slot) : undefined };
}
