import type { Manager } from "@creel/manager";
import { isCreelError, messageOf, unless, withTimeout } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeDependencies } from "./dependencies.ts";

/** Time allowed for the other managers to remove this one from the Raft group. */
const LEAVE_TIMEOUT_MS = 30_000;

/** Removes this manager from the Raft group. Errors are only logged, since the user has forced the node to leave. */
export async function leaveGroup(manager: Manager, { clock, logger }: NodeDependencies): Promise<void> {
  const left = manager.leave().catch((error: unknown) => {
    if (!isCreelError(error, "stopped"))
      logger.warn({ error: messageOf(error) }, "could not remove this manager from the cluster's Raft group");
  });
  await withTimeout(clock, LEAVE_TIMEOUT_MS, "the other managers", left).catch(unless("timeout"));
}

/** Docker's warning about the consequences of a manager leaving. */
export function leaveWarning(manager: Manager): string {
  const managers = manager
    .view()
    .nodes()
    .filter((node) => node.spec?.role === NodeRole.NODE_ROLE_MANAGER);
  if (managers.length <= 1) {
    return "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.";
  }
  const remaining = managers.filter(
    (node) => node.id !== manager.nodeId && manager.managerStatus(node.id)?.reachable,
  ).length;
  const consequence =
    remaining < Math.floor(managers.length / 2) + 1
      ? `Removing this node leaves ${remaining} managers out of ${managers.length}. Without a Raft quorum your swarm will be inaccessible.`
      : "Doing so may lose the consensus of your cluster.";
  return `${consequence} The only way to restore a swarm that has lost consensus is to reinitialize it with \`--force-new-cluster\`. Use \`--force\` to suppress this message.`;
}
