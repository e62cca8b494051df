// Lets a task's server listen on its own names. The engine's `Resolution` has the table of DNS answers.
import { replicaName } from "@creel/shared/compose-names";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OwnService } from "@creel/shared/gen/engine/v1/container.ts";
import { taskName } from "@creel/shared/task-template";

/** What the engine has to know about the task's service on one of its networks. */
export function ownService(task: Task, networkId: string): OwnService {
  return { balancerId: task.serviceId, resolution: resolutionOf(task), private: isPrivate(task, networkId) };
}

/**
 * Gives the task its name `shop-web-1` from the start, while that still means the previous task for others. The link is on one
 * network, if possible one that is not private.
 */
export function replicaLinks(task: Task, networkId: string): string[] {
  const { networks } = task.spec;
  const name = task.isCompose && replicaName(task);
  const preferred = networks.find(({ target }) => !isPrivate(task, target)) ?? networks[0];
  return name && preferred?.target === networkId ? [`${taskName(task)}:${name}`] : [];
}

function resolutionOf({ spec, isCompose }: Task): OwnService["resolution"] {
  // Members have their own names, and ask the service's name for the primary. But the first could never pass a health check of it.
  if (spec.members) return spec.container.healthcheck ? "fallback" : "unchanged";
  return isCompose ? "replicas" : "balanced";
}

/** Binding an alias that only some networks have is how a compose file keeps a port from the others. */
function isPrivate({ spec: { networks } }: Task, networkId: string): boolean {
  const { aliases = [] } = networks.find(({ target }) => target === networkId) ?? {};
  return aliases.some((alias) => networks.some((other) => !other.aliases.includes(alias)));
}
