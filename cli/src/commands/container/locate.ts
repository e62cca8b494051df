import type { ResponseOf } from "@creel/shared/api/rest";
import type { Task } from "@creel/shared/api/tasks";
import { invalid } from "@creel/shared/errors";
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
    await inspectContainer(client, name);
    return { client, container: name };
  } catch (error) {
    if (!(error instanceof DaemonError) || error.status !== 404) throw error;
    const task = await findTask(client, name);
    const container = task?.Status.ContainerStatus?.ContainerID;
    if (!task || !container) {
      await refuseSleeper(client, name.replace(/\.\d+$/, ""));
      throw error;
    }
    return { client: client.ofTask(task.ID), container };
  }
}

/** A container of this node, or status 404. The name of a service, such as `db`, does not mean the containers whose ids begin so. */
export async function inspectContainer(
  client: Client,
  name: string,
): Promise<ResponseOf<"GET /containers/:id/json">> {
  const params = { id: name };
  const inspecting = client.call("GET /containers/:id/json", { params });
  if (!/^[0-9a-f]{1,63}$/.test(name)) return await inspecting;
  // its error counts only if no service has the name
  const found = await inspecting.catch(() => undefined);
  if (found?.Name === `/${name}`) return found;
  // a node that is no manager knows no services
  const service = await client.call("GET /services/:id", { params }).catch(() => undefined);
  if (service?.Spec.Name === name) throw new DaemonError(404, `service ${name} has no running task`);
  return await inspecting;
}

/** Throws if the service of this name sleeps, and says how to wake it. */
export async function refuseSleeper(client: Client, name: string): Promise<void> {
  const query = { filters: JSON.stringify({ name: [name] }), status: true };
  // a node that is no manager knows no services
  const services = await client.call("GET /services", { query }).catch(() => []);
  if (services.some(({ Spec, ServiceStatus }) => Spec.Name === name && ServiceStatus?.Asleep))
    throw invalid(`service ${name} sleeps: wake it with a request, or with creel service restart ${name}`);
}

/** The first task that runs, or else the first that has started and is not ready yet. With `slot`, only one of that slot. */
export function firstStarted(tasks: Task[], slot?: number): Task | undefined {
  const sorted = tasks
    .filter(
      ({ Slot, Status }) => Status.ContainerStatus?.ContainerID && (slot === undefined || Slot === slot),
    )
    .sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
  const first = (state: string) => sorted.find(({ Status }) => Status.State === state);
  return first("running") ?? first("starting");
}

async function findTask(client: Client, name: string): Promise<Task | undefined> {
  const find = async (filters: Record<string, string[]>, slot?: number) => {
    const query = { filters: JSON.stringify({ ...filters, "desired-state": ["running"] }) };
    // a node that is no manager knows no tasks
    return firstStarted(await client.call("GET /tasks", { query }).catch(() => []), slot);
  };
  const ofService = await find({ service: [name] });
  if (ofService) return ofService;
  const [, service, slot] = /^(.+)\.(\d+)$/.exec(name) ?? [];
  return await (service === undefined ? find({ id: [name] }) : find({ service: [service] }, Number(slot)));
}
