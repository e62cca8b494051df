import type { ResponseOf } from "@creel/shared/api/rest";
import type { Task } from "@creel/shared/api/tasks";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import type { Client } from "../../rest/client.ts";
import { findByComposeName } from "../../scope/compose-name.ts";
import { keepAwakeByName, refuseSleeper } from "../../sleep/wake.ts";

const LOOKUP_MS = 5_000;

/** A container, and the client for requests about it. */
export interface Located {
  client: Client;
  container: string;
  /** If it was found as a task. */
  task?: Task;
}

/**
 * Finds a container by its name: one of this node, or else that of a running task on any node, by the name of its service
 * (`web`), of the task (`web.2`), by the task's id, or by its name under Compose. Requests about it have to use the returned client.
 * `wakes`: its service is woken, and stays awake until the command exits.
 */
export async function locateContainer(
  context: Context,
  name: string,
  { wakes = true } = {},
): Promise<Located> {
  const { client } = context;
  try {
    const service = (await inspectContainer(client, name)).Config.Labels?.[SERVICE_LABEL];
    // not awaited: a node's own containers can be entered without a leader
    if (wakes && service) void keepAwakeByName(client, service, AbortSignal.timeout(LOOKUP_MS));
    return { client, container: name };
  } catch (error) {
    if (!(error instanceof DaemonError) || error.status !== 404) throw error;
    const replica = await findByComposeName(client, name);
    if (replica) return await locateContainer(context, replica.reference, { wakes });
    const serviceName = name.replace(/\.\d+$/, "");
    const service = wakes ? await keepAwakeByName(client, serviceName) : undefined;
    const task = await findTask(client, name);
    const container = task?.Status.ContainerStatus?.ContainerID;
    if (!task || !container) {
      await refuseSleeper(client, serviceName);
      throw error;
    }
    if (wakes && !service) await keepAwakeByName(client, task.ServiceID);
    return { client: client.ofTask(task.ID), container, task };
  }
}

/** The other started replicas, if `name` is that of the located container's service. */
export async function otherReplicas(client: Client, name: string, { task }: Located): Promise<Located[]> {
  if (!task || name.endsWith(`.${task.Slot}`) || task.ID.startsWith(name)) return [];
  if (await findByComposeName(client, name)) return [];
  const filters = JSON.stringify({ service: [task.ServiceID], "desired-state": ["running"] });
  return (await client.call("GET /tasks", { query: { filters } })).flatMap((each) => {
    const container = firstStarted([each])?.Status.ContainerStatus?.ContainerID;
    return container && each.ID !== task.ID ? { client: client.ofTask(each.ID), container, task: each } : [];
  });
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
  if (service?.Spec.Name === name || (await findByComposeName(client, name)))
    throw new DaemonError(404, `service ${name} has no running task`);
  return await inspecting;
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

/** The started task that `web`, `web.2` or an id means. */
export async function findTask(client: Client, name: string): Promise<Task | undefined> {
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
