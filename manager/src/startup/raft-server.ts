import { join } from "node:path";
import { CreelError } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RaftClient, RaftService } from "@creel/shared/gen/cluster/v1/raft.ts";
import { connect } from "@creel/shared/tls";
import { type GrpcTransport, grpcTransport, openRaft, type RaftServer } from "node-raft-server";
import { maySendAsMember } from "../cluster/membership/roles.ts";
import type { Store } from "../state/store/mod.ts";
import { dependenciesOf } from "./dependencies.ts";
import type { ManagerOptions } from "./options.ts";
import type { RaftMember } from "./raft-member.ts";

const PROMOTE_TIMEOUT_MS = 5_000;

/** Opens this manager's Raft log and its connections to the other members. */
export async function openRaftServer(
  options: ManagerOptions,
  member: RaftMember,
  store: Store,
): Promise<{ raft: RaftServer; transport: GrpcTransport }> {
  const { dataDir, identity, server, addr, clock, random, forceNewCluster } = options;
  const transport = grpcTransport({
    id: member.id,
    address: addr,
    clock,
    random,
    open: (peer) => connect(RaftClient, peer.address, identity, { role: NodeRole.NODE_ROLE_MANAGER }),
    guard(call, from) {
      const { nodeId } = server.identityOf(call, RaftService.exchange.path);
      return () => {
        if (maySendAsMember(nodeId, from, store.view(), raft.status())) return;
        throw new CreelError("permission_denied", {
          role: `node ${nodeId}`,
          method: `Raft as member ${from}`,
        });
      };
    },
  });
  const raft = await openRaft({
    promoteTimeoutMs: PROMOTE_TIMEOUT_MS,
    ...options.raft,
    ...member,
    dir: join(dataDir, "raft"),
    ...(forceNewCluster && { forceNewClusterAddress: addr }),
    transport: dependenciesOf(options).raftTransport?.(member.id) ?? transport.transport,
    clock,
    logger: options.logger.child({ library: "raft-rs" }),
  });
  return { raft, transport };
}
