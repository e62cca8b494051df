import type { RestoredCluster } from "@creel/manager";
import { CreelError, type Millis } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { presentedIdentity } from "@creel/shared/tls";

const ANSWER_TIMEOUT_MS = 5_000;

/** Throws if a manager of the backup's cluster answers at one of their addresses. Both clusters would run its jobs and services. */
export async function requireOriginalGone(
  { cluster, formerManagers }: Pick<RestoredCluster, "cluster" | "formerManagers">,
  now: Millis,
): Promise<void> {
  const peers = await Promise.all(
    formerManagers.map((addr) => presentedIdentity(addr, ANSWER_TIMEOUT_MS, now)),
  );
  const alive = formerManagers.filter(
    (_, i) => peers[i]?.clusterId === cluster.id && peers[i].role === NodeRole.NODE_ROLE_MANAGER,
  );
  if (alive.length > 0) throw new CreelError("original_cluster_alive", { managers: alive.join(", ") });
}
