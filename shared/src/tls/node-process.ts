// Tells apart two machines that have one node's certificate.
import { isCreelError } from "../errors/mod.ts";
import { type NodeProcessServer, NodeProcessService } from "../gen/creel/cluster/v1/clones.ts";
import { NodeRole } from "../gen/creel/cluster/v1/objects.ts";
import type { NodeConnector } from "./node-connector.ts";
import type { NodeServer } from "./server.ts";

const TIMEOUT_MS = 1_500;

export function serveProcessId(server: NodeServer, processId: string): void {
  const service: NodeProcessServer = { identify: (_, done) => done(null, { processId }) };
  server.add(NodeProcessService, service, {
    identify: [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER],
  });
}

/** Whether a process other than `processId` answers at the address with the node's certificate. */
export async function isOtherProcessAt(
  peers: NodeConnector,
  addr: string,
  { nodeId, processId }: { nodeId: string; processId: string },
): Promise<boolean> {
  using peer = peers.open<NodeProcessServer>(NodeProcessService, addr, { nodeId }, TIMEOUT_MS);
  try {
    return (await peer.calls.identify({})).processId !== processId;
  } catch (error) {
    // Silence is no evidence. A process that answers that it lacks the method is another one.
    return isCreelError(error, "peer_outdated");
  }
}
