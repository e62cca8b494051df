import { DispatcherService } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RaftService } from "@creel/shared/gen/cluster/v1/raft.ts";
import type { PeerIdentity } from "@creel/shared/tls";
import type { RaftStatus } from "node-raft-server";
import type { Replica } from "../../state/replica/replica.ts";
import type { StoreView } from "../../state/store/mod.ts";

/**
 * A node's current role, which may differ from the one in its spec: a promoted node is a manager at once, a demoted one
 * remains a manager until it has left the Raft group.
 */
export function effectiveRole(node: Node): NodeRole {
  if (node.spec?.role === NodeRole.NODE_ROLE_MANAGER || node.manager) return NodeRole.NODE_ROLE_MANAGER;
  return NodeRole.NODE_ROLE_WORKER;
}

/**
 * The role under which a caller of `method` is authorized: a demoted node is a worker although its certificate still says
 * manager. Returns undefined if the node was removed.
 *
 * Only the leader can confirm a removal. A follower's store may lack a node merely because it lags, so a follower redirects the
 * caller to the leader. For the same reason, a manager that is catching up accepts Raft messages from any node with a manager
 * certificate: the leader may have joined while it was down.
 */
export function actingRole(
  { nodeId, role }: PeerIdentity,
  method: string | undefined,
  replica: Pick<Replica, "view" | "status" | "requireLeader">,
): NodeRole | undefined {
  const view = replica.view();
  if (view.cluster().id === "") return role;
  if (method === RaftService.exchange.path && isCatchingUp(view, replica.status())) return role;
  const node = view.node(nodeId);
  if (node) return effectiveRole(node) === NodeRole.NODE_ROLE_MANAGER ? role : NodeRole.NODE_ROLE_WORKER;
  // the dispatcher repeats this check once it has confirmed its leadership, and otherwise redirects to the leader
  if (method === DispatcherService.session.path) return role;
  replica.requireLeader();
  return undefined;
}

/** Whether a node with a manager's certificate may send Raft messages as the member `raftId`. */
export function maySendAsMember(
  nodeId: string,
  raftId: number,
  view: StoreView,
  status: RaftStatus,
): boolean {
  const owner = view.nodeOfMember(raftId);
  if (owner) return owner.id === nodeId;
  const node = view.node(nodeId);
  return (
    isCatchingUp(view, status) || (node !== undefined && effectiveRole(node) === NodeRole.NODE_ROLE_MANAGER)
  );
}

function isCatchingUp(view: StoreView, { id, leader, voters }: RaftStatus): boolean {
  return leader === 0 || !view.nodeOfMember(leader) || !voters.includes(id);
}
