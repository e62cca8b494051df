import type { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RoutingUpdate } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { Attachments } from "./attachments/attachments.ts";
import type { HttpProxy } from "./dependencies.ts";
import type { Reporter } from "./reporter/reporter.ts";
import type { Networks } from "./tasks/networks.ts";
import type { SecretsAndConfigs } from "./tasks/secrets-and-configs.ts";
import type { Tasks } from "./tasks/tasks.ts";

export const NO_ROUTES: RoutingUpdate = { full: true, set: {}, remove: [] };

/** The parts of a worker that assignments change. */
export interface AssignmentTargets {
  networks: Networks;
  attachments: Attachments;
  secretsAndConfigs: SecretsAndConfigs;
  tasks: Tasks;
  reporter: Reporter;
  proxy?: HttpProxy | undefined;
}

/**
 * Applies the leader's assignments. Networks and endpoints are set up before the tasks that use them. Stops and removals come
 * first: a new network cannot be created while a removed one, still held by its tasks, has its name or VXLAN id.
 */
export async function applyAssignments(
  { networks, attachments, secretsAndConfigs, tasks, reporter, proxy }: AssignmentTargets,
  assignments: Assignments,
): Promise<void> {
  const routing = routingOf(assignments);
  if (routing) proxy?.update(routing);
  for (const [i, task] of assignments.setTasks.entries()) {
    task.spec = assignments.specs[assignments.specOf[i]!]!;
    if (isStopping(task)) tasks.set(task);
  }
  for (const id of assignments.removeTasks) {
    tasks.remove(id);
    reporter.forget(id);
  }
  if (assignments.full) {
    tasks.retain(new Set([...assignments.setTasks.map((task) => task.id), ...assignments.laterTasks]));
    await networks.retain(
      new Set(assignments.setNetworks.flatMap(({ network }) => (network ? [network.id] : []))),
    );
  } else if (assignments.removeNetworks.length > 0) {
    await networks.remove(assignments.removeNetworks);
  }
  await networks.set(assignments.setNetworks);
  for (const request of assignments.endpoints) await networks.applyEndpoints(request);
  if (assignments.attachments) attachments.setAssigned(assignments.attachments.attachments);
  secretsAndConfigs.apply(assignments);
  for (const task of assignments.setTasks) if (!isStopping(task)) tasks.set(task);
  if (assignments.full) await tasks.endedTasksReported();
}

/** The change of the proxy's table; undefined if there is none. */
export function routingOf({ routing, routingContinues, full }: Assignments): RoutingUpdate | undefined {
  return routing ?? (full && !routingContinues ? NO_ROUTES : undefined);
}

function isStopping({ desiredState }: Task): boolean {
  return desiredState > TaskState.TASK_STATE_RUNNING;
}
