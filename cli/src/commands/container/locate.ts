import type { Task } from "@creel/shared/api/tasks";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import type { Client } from "../../rest/client.ts";

/**
 * Finds a container by its name: one of this node, or else that of a running task on any node, by the name of its service
 * (`web`), of the task (`web.2`), or by the task's id. Requests about it have to use the returned client.
 */
export async function locateContainer(
  { client }: Context,
  name: string,
): Promise<{ client: Client; container: string }> {
  try {
    await client.call("GET /containers/:id/json", { params: { id: name } });
    return { client, container: name };
  } catch (error) {
    if (!(error instanceof DaemonError) || error.status !== 404) throw error;
    const task = await findTask(client, name);
    const container = task?.Status.ContainerStatus?.ContainerID;
    if (!task || !container) throw error;
    return { client: client.ofTask(task.ID), container };
  }
}

async function findTask(client: Client, name: string): Promise<Task | undefined> {
  const running = async (filters: Record<string, string[]>) => {
    const query = { filters: JSON.stringify({ ...filters, "desired-state": ["running"] }) };
    // a node that is no manager knows no tasks
    const tasks = await client.call("GET /tasks", { query }).catch(() => []);
    return tasks.filter(({ Status }) => Status.State === "running");
  };
  const [, service, slot] = /^(.+)\.(\d+)$/.exec(name) ?? [];
  const ofService = await running({ service: [name] });
  if (ofService.length > 0) return ofService.sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0))[0];
  if (service !== undefined)
    return (await running({ service: [service] })).find((task) => task.Slot === Number(slot));
  return (await running({ id: [name] }))[0];
}
