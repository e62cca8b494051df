// Configures how a task resolves its own names, so that its server can bind to them. See the engine's `Resolution` for the DNS
// table.
import { replicaName } from "@creel/shared/compose-names";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OwnService } from "@creel/shared/gen/engine/v1/container.ts";
import { taskName } from "@creel/shared/task-template";

/** Describes the task's own service to the engine, for one network. */
export function ownService(task: Task, networkId: string): OwnService {
  return { balancerId: task.serviceId, resolution: resolutionOf(task), private: isPrivate(task, networkId) };
}

/**
 * Makes a replica name such as `shop-web-1` resolve to the task itself from the start, while it still resolves to the previous
 * task for others. The link is set on one network only, preferably a non-private one.
 */
export function replicaLinks(task: Task, networkId: string): string[] {
  const { networks } = task.spec;
  const name = task.isCompose && replicaName(task);
  const preferred = networks.find(({ target }) => !isPrivate(task, target)) ?? networks[0];
  return name && preferred?.target === networkId ? [`${taskName(task)}:${name}`] : [];
}

function resolutionOf({ spec, isCompose }: Task): OwnService["resolution"] {
  // Members have their own names, and use the service name to reach the primary. Without the fallback, the first member could
  // never pass a health check that uses the service name.
  if (spec.members) return spec.container.healthcheck ? "fallback" : "unchanged";
  return isCompose ? "replicas" : "balanced";
}

/** Whether the task has an alias here that another network lacks. Compose files bind to such an alias to restrict a port. */
function isPrivate({ spec: { networks } }: Task, networkId: string): boolean {
  const { aliases = [] } = networks.find(({ target }) => target === networkId) ?? {};
  return aliases.some((alias) => networks.some((other) => !other.aliases.includes(alias)));
}
