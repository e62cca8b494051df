import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { validRoutesOf } from "@creel/shared/route-labels";

/** For a task to listen on the ports of its routes. */
const ROUTED_TIMEOUT_MS = 30_000;
/** For a task to listen on its published ports. */
const PUBLISHED_TIMEOUT_MS = 5_000;
/** For a task without published ports, which may be a client that never listens. */
const UNPUBLISHED_TIMEOUT_MS = 300;

/**
 * The TCP ports on which a new task has to listen before it is reported as running (empty: any port), since earlier
 * connections would be refused. After the timeout it is reported as running anyway.
 */
export function readinessCheck(task: Task): { ports: number[]; timeoutMs: number } {
  const ports = task.ports.filter(({ protocol }) => protocol === "tcp").map(({ targetPort }) => targetPort);
  const routes = validRoutesOf({ labels: task.serviceLabels, task: task.spec }).filter(
    ({ redirect }) => !redirect,
  );
  // Published ports may never be listened on, and are not waited for so long.
  if (routes.length > 0 && !task.spec?.hostNetwork)
    return {
      ports: [...new Set(routes.map(({ port }) => port))].filter((port) => port !== 0),
      timeoutMs: ROUTED_TIMEOUT_MS,
    };
  if (ports.length > 0) return { ports, timeoutMs: PUBLISHED_TIMEOUT_MS };
  const mayListen = task.ports.length === 0 && task.attachments.length > 0 && task.jobIteration === 0;
  return { ports, timeoutMs: mayListen ? UNPUBLISHED_TIMEOUT_MS : 0 };
}
