import type { Node, RootCa, RootRotation } from "@creel/shared/gen/cluster/v1/objects.ts";
import { putCluster } from "../actions.ts";
import type { Loop } from "../loop.ts";

/**
 * Finishes a CA rotation once every node has a certificate issued by the new root: the old root is no longer trusted.
 */
export const caRotation: Loop = (view, changed) => {
  if (!changed.full && !changed.cluster && changed.nodes.size === 0) return { actions: [] };
  const cluster = view.cluster();
  const rotation = cluster.rootCa?.rotation;
  if (!rotation || !view.nodes().every((node) => hasNewCertificate(node, rotation))) return { actions: [] };
  return { actions: [putCluster({ ...cluster, rootCa: newRoot(cluster.rootCa, rotation) })] };
};

function hasNewCertificate({ description }: Node, { issuerKey }: RootRotation): boolean {
  const issuer = description?.tls?.issuerKey;
  return issuer?.length === issuerKey.length && issuer.every((byte, i) => byte === issuerKey[i]);
}

/** Join tokens contain the digest of the root, so they change with it; their expiry stays. */
function newRoot(before: RootCa, { certificate, key, workerToken, managerToken }: RootRotation): RootCa {
  return { ...before, certificate, key, workerToken, managerToken, rotation: undefined };
}
