import type { Clock, Random } from "@creel/shared";
import { Snapshot, type StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cluster, type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { Identity } from "@creel/shared/tls";
import { DEFAULT_CERT_LIFE_MS, issueCertificate, newCertificateRequest } from "../ca/certificates.ts";
import { signerOf, trustedRoots } from "../ca/root-rotation.ts";
import { Store } from "../store/mod.ts";
import { ended, isActive } from "../volumes/mod.ts";

/** A cluster from a backup, and the identity of the only manager that it begins with. */
export interface RestoredCluster {
  identity: Identity;
  cluster: Cluster;
  /** A snapshot of the store. */
  state: Uint8Array;
}

/**
 * Reads a cluster's state, for a machine that becomes its only manager. The machine takes the place of the manager that had
 * its address `addr`, otherwise that of `nodeId`. The cluster's root signs a new certificate, as the old one may have expired.
 */
export async function restoreCluster(
  state: Uint8Array,
  replaced: { addr: string; nodeId: string },
  { clock, random }: { clock: Clock; random: Random },
): Promise<RestoredCluster> {
  const store = new Store();
  store.restore(state);
  const cluster = store.view().cluster();
  const sameAddress = store
    .view()
    .nodes()
    .find((node) => node.manager?.addr === replaced.addr);
  const nodeId = sameAddress?.id ?? replaced.nodeId;
  const role = NodeRole.NODE_ROLE_MANAGER;
  const { root, intermediate } = signerOf(cluster.rootCa!);
  const { key, csr } = await newCertificateRequest();
  const subject = { nodeId, role, clusterId: cluster.id };
  const lifetime = cluster.spec?.nodeCertExpiry || DEFAULT_CERT_LIFE_MS;
  const certificate = await issueCertificate(root, csr, subject, lifetime, clock.now(), random);
  return {
    identity: {
      ...subject,
      certificate: certificate + intermediate,
      key,
      root: trustedRoots(cluster.rootCa!).toString(),
    },
    cluster,
    state,
  };
}

/** The first state of a Raft group whose only member is the restored manager. The other managers become workers. */
export function stateOfOnlyManager(
  { state, identity }: RestoredCluster,
  manager: { raftId: number; addr: string },
): { index: number; data: Uint8Array } {
  const snapshot = Snapshot.decode(state);
  const nodes = snapshot.nodes.map((node): Node => {
    const isManager = node.id === identity.nodeId;
    const role = isManager ? NodeRole.NODE_ROLE_MANAGER : NodeRole.NODE_ROLE_WORKER;
    return { ...node, spec: { ...node.spec!, role }, manager: isManager ? manager : undefined };
  });
  const objects = snapshot.objects.map(withoutOperation);
  return { index: snapshot.index, data: Snapshot.encode({ ...snapshot, nodes, objects }).finish() };
}

/** A move or a restore that was under way at the time of the backup must not happen again. */
function withoutOperation(object: StoredObject): StoredObject {
  const operation = object.kind === OPERATIONS.name ? OPERATIONS.decode(object.value) : undefined;
  if (!operation || !isActive(operation)) return object;
  const over = ended(
    operation,
    false,
    "the cluster was restored from a backup of that time",
    operation.phaseSince,
  );
  return { ...object, value: OPERATIONS.put(over).value! };
}
