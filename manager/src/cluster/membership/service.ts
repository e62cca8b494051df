import { CreelError, type Random, retryOutOfSequence } from "@creel/shared";
import {
  type JoinReply,
  type JoinRequest,
  type LeaveReply,
  type LeaveRequest,
  type MembershipServer,
  MembershipService,
  type RemovalCheckReply,
  type RemovalCheckRequest,
} from "@creel/shared/gen/cluster/v1/ca.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import type { ServerUnaryCall } from "@grpc/grpc-js";
import type { RaftServer } from "node-raft-server";
import type { CoreContext } from "../context.ts";
import { peerHost } from "../grpc/addresses.ts";
import { unaryMethod } from "../grpc/unary-method.ts";
import { requireClusterLevel } from "./feature-level.ts";
import { effectiveRole } from "./roles.ts";

/** Adds managers to the Raft group and removes them. Only the leader serves these requests. */
export class Membership {
  readonly #context: CoreContext;
  /** Raft ids of joins in progress. No node has them yet; the reconciler must not remove them. */
  readonly joining = new Set<number>();
  /** Nodes whose Raft member is being replaced; the reconciler must not demote them. */
  readonly rejoining = new Set<string>();

  constructor(context: CoreContext) {
    this.#context = context;
  }

  /** The gRPC service. */
  service(): MembershipServer {
    const { replica } = this.#context;
    return {
      join: unaryMethod(replica, (request, call) => this.#join(request, call)),
      leave: unaryMethod(replica, (_request, call) => this.#leave(call)),
      standing: unaryMethod(replica, (request) => this.#checkRemoval(request)),
    };
  }

  /** Updates the leader's own address if it has changed. */
  async updateOwnAddress(nodeId: string, address: string): Promise<void> {
    const node = this.#context.replica.view().node(nodeId);
    if (node?.manager && node.manager.addr !== address)
      await this.#updateAddress(node, node.manager.raftId, address);
  }

  /** Removes the node from the Raft group and makes it a worker. */
  async removeManager(node: Node): Promise<void> {
    const { raft, logger } = this.#context;
    const raftId = node.manager?.raftId ?? 0;
    if (isMember(raft, raftId)) {
      logger.info({ node: node.id, raft: raftId }, "removing a manager from the Raft group");
      await raft.remove(raftId);
    }
    await this.#update(node.id, (current) => ({
      ...current,
      spec: { ...current.spec, role: NodeRole.NODE_ROLE_WORKER },
      manager: undefined,
    }));
  }

  async #join(request: JoinRequest, call: ServerUnaryCall<JoinRequest, JoinReply>): Promise<JoinReply> {
    const { replica, raft, server, random, logger } = this.#context;
    replica.requireLeader();
    const { nodeId } = server.identityOf(call);
    const node = replica.view().node(nodeId);
    if (!node) throw new CreelError("node_removed", { id: nodeId });
    if (effectiveRole(node) !== NodeRole.NODE_ROLE_MANAGER) {
      throw new CreelError("permission_denied", { role: "worker", method: "Membership/Join" });
    }
    const address = advertisedAddress(request.addr, call.getPeer());
    if (request.raftId !== 0) return await this.#updateAddress(node, request.raftId, address);
    // A demoted manager that has not left the group yet cannot join again.
    if (node.spec?.role !== NodeRole.NODE_ROLE_MANAGER) {
      throw new CreelError("permission_denied", { role: "demoted manager", method: "Membership/Join" });
    }
    requireClusterLevel(hostnameOf(node), request.featureLevel, replica.view());
    const id = newRaftId(random, raft);
    this.joining.add(id);
    this.rejoining.add(nodeId);
    try {
      // A manager that joins again has lost its log, so its old member must not vote any more.
      if (node.manager && isMember(raft, node.manager.raftId)) await raft.remove(node.manager.raftId);
      await raft.addLearner({ id, address });
      await this.#update(nodeId, (current) => ({ ...current, manager: { raftId: id, addr: address } }));
    } finally {
      this.joining.delete(id);
      this.rejoining.delete(nodeId);
    }
    logger.info({ node: nodeId, raft: id, address }, "manager joined the Raft group");
    return this.#joinReply(id);
  }

  async #updateAddress(node: Node, raftId: number, address: string): Promise<JoinReply> {
    const { raft, logger } = this.#context;
    if (node.manager?.raftId !== raftId || !isMember(raft, raftId)) {
      throw new CreelError("node_removed", { id: node.id });
    }
    logger.info({ node: node.id, raft: raftId, address }, "manager changed its address");
    await raft.updatePeer({ id: raftId, address });
    await this.#update(node.id, (current) => ({ ...current, manager: { raftId, addr: address } }));
    return this.#joinReply(raftId);
  }

  #joinReply(raftId: number): JoinReply {
    const { peers } = this.#context.raft.status();
    return { raftId, peers: peers.map((peer) => ({ raftId: peer.id, addr: peer.address })) };
  }

  async #leave(call: ServerUnaryCall<LeaveRequest, LeaveReply>): Promise<LeaveReply> {
    const { replica, server } = this.#context;
    replica.requireLeader();
    const { nodeId } = server.identityOf(call);
    const node = replica.view().node(nodeId);
    if (node) await this.removeManager(node);
    return {};
  }

  /** Raft ids are never reused, so a former member that is missing now was removed. */
  async #checkRemoval({ raftId }: RemovalCheckRequest): Promise<RemovalCheckReply> {
    const { replica, raft } = this.#context;
    await replica.linearizableView();
    return { removed: !raft.status().peers.some((peer) => peer.id === raftId) };
  }

  async #update(nodeId: string, change: (node: Node) => Node): Promise<void> {
    const { replica } = this.#context;
    await retryOutOfSequence(async () => {
      const node = replica.view().node(nodeId);
      if (!node) return;
      const value = { node: change(node), ifVersion: node.meta?.version ?? 0 };
      await replica.commit([{ kind: { $case: "putNode", value } }]);
    });
  }
}

function isMember(raft: RaftServer, id: number): boolean {
  const { voters, learners } = raft.status();
  return voters.includes(id) || learners.includes(id);
}

/** A new Raft id: 48 random bits, so that ids are not reused. */
export function newRaftId(random: Random, raft?: RaftServer): number {
  for (;;) {
    const id = Buffer.from(random.bytes(6)).readUIntBE(0, 6);
    if (id !== 0 && !raft?.status().peers.some((peer) => peer.id === id)) return id;
  }
}

/** The address that the joining manager advertises; if it has no host, that of the connection is used. */
function advertisedAddress(addr: string, peer: string): string {
  const colon = addr.lastIndexOf(":");
  const host = addr.slice(0, colon);
  if (colon > 0 && !["", "0.0.0.0", "[::]"].includes(host)) return addr;
  const source = peerHost(peer);
  return `${source.includes(":") ? `[${source}]` : source}:${addr.slice(colon + 1)}`;
}

/** Connects to the membership service of another manager. */
export function openMembership(peers: NodeConnector, addr: string, timeoutMs: number) {
  return peers.open<MembershipServer>(
    MembershipService,
    addr,
    { role: NodeRole.NODE_ROLE_MANAGER },
    timeoutMs,
  );
}
