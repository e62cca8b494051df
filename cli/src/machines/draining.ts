// Waits for a drained node's tasks to stop.
import type { Node } from "@creel/shared/api/nodes";
import type { Client } from "../rest/client.ts";
import { waitUntilNoProblem } from "./progress.ts";
import { neededMember, servicesOf } from "./services.ts";

/** States in which a task has, or is about to have, a container. */
const LIVE = ["assigned", "accepted", "preparing", "ready", "starting", "running"];

/** Explains why the node still has tasks; undefined if it has none or is down. */
export async function tasksLeftOn(
  client: Client,
  { ID: id, Description, Status }: Node,
): Promise<string | undefined> {
  const query = { filters: JSON.stringify({ node: [id] }) };
  const tasks = Status.State === "ready" ? await client.call("GET /tasks", { query }) : [];
  if (!tasks.some((task) => LIVE.includes(task.Status.State))) return undefined;
  return (
    neededMember(await servicesOf(client), id) ??
    `tasks are still running on it: see creel node ps ${Description.Hostname}`
  );
}

/** Waits until a drained node can be switched off. */
export function waitUntilEmpty(client: Client, node: Node, timeoutMs: number): Promise<void> {
  return waitUntilNoProblem(
    client,
    timeoutMs,
    () => tasksLeftOn(client, node),
    (problem) => `${node.Description.Hostname} is drained, but ${problem}`,
  );
}
