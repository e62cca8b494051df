import { conflict, invalid, messageOf, Semaphore } from "@creel/shared";
import { type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { signalTask } from "../backend/task-requests.ts";
import type { ApiContext } from "../context.ts";
import { integer, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findService } from "../map/find.ts";

const MAX_CONCURRENT_SIGNALS = 16;

/** The REST routes that act on a service's running tasks, and leave its spec unchanged. */
export function serviceTaskHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.add("POST /creel/services/:id/replicas/:slot/restart", "deploy:service", async ({ params }, reply) => {
    const { id } = findService(await cluster.view({ linearizable: true }), params.id);
    if (!/^\d{1,7}$/.test(params.slot)) throw invalid(`invalid replica ${params.slot}: use its number`);
    await cluster.control({ kind: { $case: "restartReplica", value: { id, slot: Number(params.slot) } } });
    return reply.code(204).send();
  });

  rest.add("POST /creel/services/:id/kill", "deploy:service", async ({ params, query }) => {
    const signal = text(query, "signal");
    if (signal === "") throw invalid("a service needs an explicit signal");
    const slot = text(query, "slot") === "" ? undefined : integer(query, "slot", 0);
    const view = await cluster.view({ linearizable: true });
    const { id, spec } = findService(view, params.id);
    const tasks = view
      .tasksOfService(id)
      .filter((task) => hasProcess(task) && (slot === undefined || task.slot === slot))
      .sort((a, b) => a.slot - b.slot);
    if (tasks.length === 0)
      throw conflict(`${spec.name}${slot === undefined ? "" : `.${slot}`} has no running task`);
    const manager = await cluster.requireManager();
    const limit = new Semaphore(MAX_CONCURRENT_SIGNALS);
    const send = async (task: Task) => {
      const Name = `${spec.name}.${task.slot || hostnameOf(view.node(task.nodeId) ?? { id: task.nodeId })}`;
      // a user who may not signal the service gets that error, instead of one for each task
      const connection = manager.connectToTask(task.id, "signal");
      return { ID: task.id, Name, Error: await signalTask(connection, task, signal).catch(messageOf) };
    };
    return { Tasks: await Promise.all(tasks.map((task) => limit.run(() => send(task)))) };
  });
}

/** Tasks that are being stopped are left alone, so that a signal does not disturb their shutdown. */
function hasProcess({ desiredState, status }: Task): boolean {
  const isStarted =
    status.state === TaskState.TASK_STATE_RUNNING || status.state === TaskState.TASK_STATE_STARTING;
  return desiredState === TaskState.TASK_STATE_RUNNING && isStarted && status.containerId !== "";
}
