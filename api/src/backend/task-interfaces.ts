import type { Container, InterfaceCounters, Stats } from "@creel/shared/api/containers";
import { type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterBackend } from "./backend.ts";
import { requestOver } from "./task-requests.ts";

/** Only this many tasks are queried, so that large networks are shown quickly. */
export const MAX_TASKS = 50;
/** Short, since a node may be unreachable. */
const TIMEOUT_MS = 3_000;

/** A task's interface on a network, with the kernel's counters. */
export interface TaskInterface {
  endpointId: string;
  name: string;
  counters: InterfaceCounters;
}

/**
 * Asks the task's node for the interface of the task on a network; undefined if it has none. Rejects if the
 * node does not respond.
 */
export async function taskInterface(
  cluster: ClusterBackend,
  task: Task,
  networkId: string,
): Promise<TaskInterface | undefined> {
  const container = `/containers/${task.status?.containerId}`;
  const inspected = (await read(cluster, task, `${container}/json`)) as Container;
  const endpoint = Object.values(inspected.NetworkSettings.Networks).find(
    ({ NetworkID }) => NetworkID === networkId,
  );
  if (!endpoint) return undefined;
  const stats = (await read(cluster, task, `${container}/stats?stream=false&one-shot=true`)) as Stats;
  const counters = stats.networks?.[endpoint.Interface];
  return counters && { endpointId: endpoint.EndpointID, name: endpoint.Interface, counters };
}

/** The interfaces of running tasks on a network, by task id. Tasks whose nodes do not respond are omitted. */
export async function taskInterfaces(
  cluster: ClusterBackend,
  tasks: Task[],
  networkId: string,
): Promise<Map<string, TaskInterface>> {
  const attached = tasks.filter(
    ({ status, attachments }) =>
      status?.state === TaskState.TASK_STATE_RUNNING &&
      attachments.some((attachment) => attachment.networkId === networkId),
  );
  const found = await Promise.all(
    attached.slice(0, MAX_TASKS).map(async (task) => {
      // a task whose node does not respond is listed without its interface
      const known = await taskInterface(cluster, task, networkId).catch(() => undefined);
      return known ? [[task.id, known] as const] : [];
    }),
  );
  return new Map(found.flat());
}

/** Sends a request to the API of the task's node. */
async function read(cluster: ClusterBackend, task: Task, path: string): Promise<unknown> {
  const connection = (await cluster.requireManager()).connectToTask(task.id);
  return await requestOver(connection, { method: "GET", path }, TIMEOUT_MS);
}
