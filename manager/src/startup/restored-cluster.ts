import { type Clock, newId, type Random } from "@creel/shared";
import { Snapshot, type StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cluster, type Node, NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIG_ID, RECOVERIES } from "@creel/shared/kinds/backups";
import type { Identity } from "@creel/shared/tls";
import { issueCertificate } from "../cluster/ca/certificates.ts";
import { signerOf } from "../cluster/ca/root-rotation.ts";
import { issueIdentity } from "../cluster/ca/service.ts";
import type { Features } from "../feature.ts";
import { Store } from "../state/store/mod.ts";

/** A cluster restored from a backup, and the identity of its single initial manager. */
export interface RestoredCluster {
  identity: Identity;
  cluster: Cluster;
  /** A snapshot of the store. */
  state: Uint8Array;
  recovery: Recovery;
  /** The addresses of the managers in the backup. */
  formerManagers: string[];
}

/** Throws unless a cluster can be restored from this snapshot. */
export function checkState(state: Uint8Array): void {
  const store = new Store();
  store.restore(state);
  signerOf(store.view().cluster().rootCa);
}

/**
 * Reads a cluster's state, for a machine that becomes its only manager. The machine takes the place of the manager that had
 * its address `addr`, otherwise that of `nodeId`. The cluster's root signs a new certificate, as the old one may have expired.
 */
export async function restoreCluster(
  state: Uint8Array,
  replaced: { addr: string; nodeId: string; rehearsal?: boolean; allowOutgoing?: boolean },
  { clock, random }: { clock: Clock; random: Random },
): Promise<RestoredCluster> {
  const store = new Store();
  store.restore(state);
  const view = store.view();
  const cluster = view.cluster();
  const sameAddress = view.nodes().find((node) => node.manager?.addr === replaced.addr);
  const nodeId = sameAddress?.id ?? replaced.nodeId;
  const before = view.of(RECOVERIES).get(BACKUP_CONFIG_ID);
  const role = NodeRole.NODE_ROLE_MANAGER;
  // a rehearsal's state lacks alert receivers and ACME settings, so restoring it is also a rehearsal
  const rehearsal = replaced.rehearsal === true || before?.rehearsal === true;
  return {
    identity: await issueIdentity(cluster, { nodeId, role }, { clock, random, issueCertificate }),
    cluster,
    state,
    formerManagers: view.nodes().flatMap(({ manager }) => manager?.addr || []),
    recovery: Recovery.fromPartial({
      id: BACKUP_CONFIG_ID,
      writer: newId(random).slice(0, 10),
      rehearsal,
      ...(rehearsal && !replaced.allowOutgoing && { blocksOutgoing: true }),
      ancestors: [
        ...(before?.ancestors ?? []),
        { writer: before?.writer ?? "", until: clock.now(), stateTime: view.time },
      ],
    }),
  };
}

/** The first state of a Raft group whose only member is the restored manager. The other managers become workers. */
export function stateOfOnlyManager(
  { state, identity, recovery }: RestoredCluster,
  manager: { raftId: number; addr: string },
  features: Features,
): { index: number; data: Uint8Array } {
  const snapshot = Snapshot.decode(state);
  const now = recovery.ancestors.at(-1)?.until ?? 0;
  const nodes = snapshot.nodes.map((node): Node => {
    const isManager = node.id === identity.nodeId;
    const role = isManager ? NodeRole.NODE_ROLE_MANAGER : NodeRole.NODE_ROLE_WORKER;
    const restored = { ...node, spec: { ...node.spec, role }, manager: isManager ? manager : undefined };
    return recovery.rehearsal && !isManager ? asUnreachable(restored, now) : restored;
  });
  const meta = { version: snapshot.index, createdAt: now, updatedAt: now };
  const objects = [
    ...snapshot.objects
      .filter(({ kind }) => kind !== RECOVERIES.name)
      .flatMap((object) => restoreRecord(object, recovery, features)),
    { kind: RECOVERIES.name, id: recovery.id, meta, value: RECOVERIES.put(recovery).value },
  ];
  const first = { ...snapshot, nodes, objects };
  return { index: snapshot.index, data: Snapshot.encode(first).finish() };
}

/**
 * Marks the node down and clears its addresses. The production node may be alive, and would obey any manager with its cluster's
 * keys.
 */
function asUnreachable(node: Node, since: number): Node {
  const status = { state: NodeState.NODE_STATE_DOWN, message: "not part of the rehearsal", addr: "", since };
  return { ...node, status, dataPathAddr: "" };
}

/** Passes a record through each feature's `restoreRecord` hook. Empty if one of them drops it. */
function restoreRecord(object: StoredObject, recovery: Recovery, features: Features): StoredObject[] {
  let restored: StoredObject | undefined = object;
  for (const feature of features)
    if (restored && feature.restoreRecord) restored = feature.restoreRecord(restored, recovery);
  return restored ? [restored] : [];
}
